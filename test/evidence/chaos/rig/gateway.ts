import { request, type RequestOptions } from 'node:http';

/**
 * Calls etcd's JSON gateway. Faults use it to avoid both the library under test and the cost of a process per
 * call. Bytes are encoded as base64, and 64-bit integers as strings.
 */
export function callGateway(
  endpoint: string,
  path: string,
  body: object,
  timeoutMs = 15_000,
): Promise<Record<string, unknown>> {
  return post(new URL(`/v3/${path}`, endpoint), body, { signal: AbortSignal.timeout(timeoutMs) });
}

function post(url: URL, body: object, options: RequestOptions): Promise<Record<string, unknown>> {
  return new Promise((resolve, reject) => {
    const call = request(url, { method: 'POST', agent: false, ...options }, (response) => {
      let text = '';
      response.setEncoding('utf8').on('data', (piece: string) => (text += piece));
      response.on('error', reject);
      response.on('end', () => {
        if (response.statusCode === 200) resolve(JSON.parse(text) as Record<string, unknown>);
        else reject(new Error(`${url.pathname}: ${text}`));
      });
    });
    call.on('error', reject);
    call.end(JSON.stringify(body));
  });
}

export function putByGateway(
  endpoint: string,
  key: string,
  value: string,
  timeoutMs?: number,
): Promise<object> {
  const base64 = (text: string): string => Buffer.from(text).toString('base64');
  return callGateway(endpoint, 'kv/put', { key: base64(key), value: base64(value) }, timeoutMs);
}

/** Returns the current revision, using a linearizable read. */
export async function revisionByGateway(endpoint: string): Promise<number> {
  const { header } = await callGateway(endpoint, 'kv/range', { key: 'AA==', count_only: true });
  return Number((header as { revision?: string }).revision ?? 0);
}

export interface MemberStatus {
  readonly id: string;
  /** The leader's id, or '0' if the member knows of no leader. */
  readonly leader: string;
  readonly term: number;
  readonly version: string;
}

/**
 * Returns one member's local view of the cluster.
 *
 * @param rootPassword required if authentication is enabled. Each call logs in, because a restart of the member
 *   invalidates its tokens
 */
export async function statusByGateway(
  endpoint: string,
  timeoutMs = 500,
  rootPassword?: string,
): Promise<MemberStatus> {
  const login =
    rootPassword === undefined
      ? undefined
      : await callGateway(endpoint, 'auth/authenticate', { name: 'root', password: rootPassword }, timeoutMs);
  const response = await post(
    new URL('/v3/maintenance/status', endpoint),
    {},
    {
      signal: AbortSignal.timeout(timeoutMs),
      headers: login ? { authorization: String(login['token']) } : {},
    },
  );
  const {
    header,
    leader = '0',
    raftTerm = '0',
    version,
  } = response as {
    header: { member_id: string };
    leader?: string;
    raftTerm?: string;
    version: string;
  };
  return { id: header.member_id, leader, term: Number(raftTerm), version };
}
