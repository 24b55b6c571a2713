/**
 * The errors with which kine, k8s-dqlite and KubeBrain reject a request without applying it. Most have the status
 * "unknown", which would otherwise be retried or reported as an unknown outcome.
 */
export const shimRejection: RegExp =
  /etcdserver: unsupported \w+ in \w+ request|not implemented by kine|^unsupported transaction:|^\w+ is unsupported$|^(put|delete|alarm|defragment|hash|snapshot|move|lease|member)[a-z ]* is not supported$/;

/** Describes the servers that only look like etcd, for errors, warnings and `doctor`. `text` follows a subject. */
export const lookalikes: Record<'shim' | 'grpcProxy', { readonly text: string; readonly advice: string }> = {
  shim: {
    text: 'is not etcd but an unsupported Kubernetes shim, such as kine (k3s), which lacks the leases and transactions that Conclave needs',
    advice: 'connect to an etcd cluster',
  },
  grpcProxy: {
    text: 'responds like `etcd grpc-proxy`, which is unsupported: it renews leases on its own, so a frozen process keeps its locks for about twice the session TTL',
    advice: 'connect to the etcd members directly, or through a TCP proxy',
  },
};

export function describeLookalike(kind: keyof typeof lookalikes, subject: string): string {
  return `${subject} ${lookalikes[kind].text}; ${lookalikes[kind].advice}`;
}

export function isCausedByShim(error: unknown): boolean {
  return error instanceof Error && error.message.includes(lookalikes.shim.text);
}
