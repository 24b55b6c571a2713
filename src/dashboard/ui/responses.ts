import { isConclaveError } from '../../base/errors.js';
import { errorMessage } from '../../base/thrown.js';

/**
 * The page may run only its own script and connect only to its own server. Trusted Types prevent that script
 * from turning any string into markup.
 */
export const contentPolicy: string = [
  "default-src 'none'",
  "script-src 'self'",
  "style-src 'self'",
  "connect-src 'self'",
  'img-src data:',
  "base-uri 'none'",
  "form-action 'none'",
  "frame-ancestors 'none'",
  "require-trusted-types-for 'script'",
  "trusted-types 'none'",
].join('; ');

/** The headers of every response. `no-transform` keeps compressing proxies from buffering events. */
export const commonHeaders: Readonly<Record<string, string>> = {
  'cache-control': 'no-store, no-transform',
  'content-security-policy': contentPolicy,
  'cross-origin-resource-policy': 'same-origin',
  'referrer-policy': 'same-origin',
  'x-content-type-options': 'nosniff',
};

/** An error that rejects a request with an HTTP status. The page shows the message. */
export class HttpError extends Error {
  readonly status: number;
  readonly headers: Readonly<Record<string, string>>;

  constructor(status: number, message: string, headers: Readonly<Record<string, string>> = {}) {
    super(message);
    this.status = status;
    this.headers = headers;
  }
}

export function textResponse(text: string, type: string): Response {
  return new Response(text, { headers: { ...commonHeaders, 'content-type': type } });
}

export function errorResponse(error: unknown): Response {
  const { status, message, headers } = httpErrorOf(error);
  return Response.json({ error: message }, { status, headers: { ...commonHeaders, ...headers } });
}

/** Converts any error. The status is below 500 if a retry would not help, and the page then does not retry. */
export function httpErrorOf(error: unknown): HttpError {
  if (error instanceof HttpError) return error;
  return new HttpError(statusOf(error), errorMessage(error));
}

function statusOf(error: unknown): number {
  if (error instanceof TypeError || error instanceof RangeError) return 400;
  if (!isConclaveError(error)) return 500;
  if (error.code === 'AUTH') return 403;
  return error.code === 'UNSUPPORTED' || error.code === 'CONFLICT' ? 409 : 503;
}
