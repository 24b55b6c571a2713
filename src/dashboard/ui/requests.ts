import { readUpTo } from '../../base/read-up-to.js';
import { HttpError } from './responses.js';

/** An action contains little more than a name, a key and a reason. */
const maxBodyBytes = 65_536;

/** @throws HttpError */
export function checkMethod({ method }: Request, ...allowed: readonly string[]): void {
  if (allowed.includes(method)) return;
  throw new HttpError(405, `Method ${method} is not allowed. Use ${allowed.join(' or ')}.`, {
    allow: allowed.join(', '),
  });
}

/**
 * Rejects cross-site requests, to which a browser also attaches the user's cookies. Browsers send
 * `Sec-Fetch-Site` only over HTTPS and on loopback, so `Origin` is the fallback. Other clients send neither.
 *
 * @throws HttpError
 */
export function checkSameOrigin({ headers, url }: Request): void {
  const site = headers.get('sec-fetch-site');
  if (site === 'same-origin' || site === 'none') return;
  const origin = headers.get('origin');
  const host = headers.get('host') ?? new URL(url).host;
  if (site === null && (origin === null || origin.replace(/^https?:\/\//, '') === host)) return;
  throw new HttpError(
    403,
    'Cross-site requests are not allowed. If this is a same-origin request, configure your proxy to forward the Host header.',
  );
}

/** @throws HttpError */
export async function readBody({ body, bodyUsed }: Request): Promise<string> {
  if (bodyUsed)
    throw bodyConsumedError(
      'Pass ui.fetch an unread copy of the request, from request.clone() or, in Hono, cloneRawRequest(c.req).',
    );
  const bytes = await readUpTo(body ?? [], maxBodyBytes);
  if (!bytes) throw new HttpError(413, `The request body exceeds the limit of ${maxBodyBytes} bytes.`);
  return bytes.toString();
}

/** The status is 500 because the fault is in how the dashboard is mounted, not in the request. */
export function bodyConsumedError(advice: string): HttpError {
  return new HttpError(500, `The web framework has already consumed the request body. ${advice}`);
}

/** @throws TypeError */
export function parseObject(json: string, what: string): object {
  try {
    const value = JSON.parse(json) as unknown;
    if (typeof value === 'object' && value !== null) return value;
  } catch {
    // Invalid JSON gets the same error as a value that is not an object.
  }
  throw new TypeError(`${what} must be a JSON object`);
}
