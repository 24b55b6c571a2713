import type { ISnapshotResponse } from 'etcd3';

import { whenAborted } from '../../../base/cancellation.js';
import type { SnapshotPiece } from '../../../store/admin/admin-calls.js';
import type { TransportError } from '../../../store/transport.js';
import type { ActiveCall, ActiveCalls } from '../calls.js';
import type { ServerStream } from './grpc.js';
import { asTransportError } from '../transport-error.js';

/**
 * Yields the chunks of the stream that `open` returns, with backpressure. The stream is registered in
 * `calls`, so it is aborted along with the other calls.
 */
export async function* snapshotPieces(
  calls: ActiveCalls,
  endpoint: string,
  signal: AbortSignal,
  open: (call: ActiveCall) => Promise<ServerStream>,
): AsyncGenerator<SnapshotPiece, void, undefined> {
  const end: { error?: TransportError } = {};
  let fail: (error: TransportError) => void = () => {};
  const ended = new Promise<never>((_, reject) => (fail = reject));
  ended.catch(() => {}); // the error is also reported through `end`
  const call = calls.begin(endpoint, (error) => {
    end.error = error;
    fail(error);
  });
  call.onDone(whenAborted(signal, () => call.abort('cancelled', 'canceled by the caller', signal.reason)));
  try {
    const stream = await Promise.race([open(call), ended]); // the login may hang
    for await (const message of stream) {
      if (end.error) break; // the stream still yields messages that it buffered before the failure
      yield decode(message as ISnapshotResponse);
    }
  } catch (error) {
    throw end.error ?? asTransportError(error);
  } finally {
    call.cancel();
  }
  // A stream can be fully consumed and still have failed.
  if (end.error) throw end.error;
}

/** Decodes a chunk without copying it, because chunks are not retained. */
function decode({ blob, remaining_bytes }: ISnapshotResponse): SnapshotPiece {
  return { bytes: blob, remainingBytes: BigInt(remaining_bytes) };
}
