import { access } from 'node:fs/promises';
import { ClosedError, UnavailableError, WaitTimeoutError } from '../../base/errors.js';
import type { Reporter } from '../../base/reporter.js';
import type { Runtime } from '../../base/runtime.js';
import { checkOptions, Wait } from '../../base/wait.js';
import type { AdminCaller, MemberOptions } from './admin-caller.js';
import type { SnapshotPiece } from './admin-calls.js';
import type { Endpoints } from '../request/endpoints.js';
import { blamesEndpoint, toConclaveError } from '../request/outcome.js';
import { alreadyExists, PartialFile } from './partial-file.js';
import { SnapshotCheck } from './snapshot-check.js';
import { type AdminTransport, TransportError } from '../transport.js';

export interface SnapshotProgress {
  readonly receivedBytes: number;
  /** The expected size in bytes. It increases by 32 when the checksum arrives with the last chunk. */
  readonly totalBytes: number;
}

export interface SnapshotOptions extends MemberOptions {
  /** Replaces an existing file once the new snapshot is complete. @default false */
  readonly overwrite?: boolean | undefined;
  /**
   * Called after each chunk is written. Progress restarts from zero if a member fails and the next member is
   * tried. If the callback throws, the snapshot is aborted. A rejection only causes a warning.
   */
  readonly onProgress?: ((progress: SnapshotProgress) => void) | undefined;
  /**
   * The timeout for the whole snapshot, in milliseconds. Regardless of this option, a transfer fails if the
   * member sends nothing for 30 s.
   *
   * @default Infinity
   */
  readonly timeoutMs?: number | undefined;
}

export interface SavedSnapshot {
  /** The endpoint of the member that provided the snapshot. */
  readonly endpoint: string;
  /** The size of the file in bytes. */
  readonly sizeBytes: number;
}

/** The transfer fails if a member sends nothing for this long. */
const idleTimeoutMs = 30_000;

interface Parts {
  readonly caller: AdminCaller;
  readonly endpoints: Endpoints;
  readonly runtime: Runtime;
  readonly reporter: Reporter;
}

const method = 'maintenance.snapshot';

export async function saveSnapshot(
  { caller, endpoints, runtime, reporter }: Parts,
  path: string,
  options: SnapshotOptions,
): Promise<SavedSnapshot> {
  const admin = caller.transport(method);
  checkOptions(options, ['signal', 'timeoutMs', 'endpoint', 'overwrite', 'onProgress'], method);
  const { endpoint: pinned, overwrite = false, onProgress, signal, timeoutMs } = options;
  if (typeof path !== 'string' || path === '')
    throw new TypeError(`${method}: path must be a non-empty string`);
  if (onProgress !== undefined && typeof onProgress !== 'function')
    throw new TypeError(`${method}: onProgress must be a function`);
  if (pinned !== undefined) caller.checkEndpoint(pinned, method);
  await caller.load(options);
  using wait = Wait.start(runtime, { signal, timeoutMs }, method);
  const report = (progress: SnapshotProgress): void =>
    void reporter.warnIfRejected(onProgress?.(progress), `${method}: onProgress`);
  const save = async (endpoint: string): Promise<SavedSnapshot> => {
    if (!overwrite && (await exists(path))) throw alreadyExists(path);
    const file = await PartialFile.create(path, runtime.id());
    const source = { admin, endpoint, runtime, signal: wait.signal };
    return { endpoint, sizeBytes: await receive(source, file, overwrite, report) };
  };
  try {
    // Fail over to the next member, unless the caller specified an endpoint.
    const attempts = pinned === undefined ? endpoints.all.length : 1;
    for (let attempt = 1; ; attempt++) {
      const endpoint = pinned ?? endpoints.pick();
      try {
        return await save(endpoint);
      } catch (error) {
        wait.signal.throwIfAborted();
        if (!(error instanceof TransportError)) throw error;
        if (blamesEndpoint(error)) endpoints.failed(endpoint);
        if (attempt === attempts || !blamesEndpoint(error)) throw explained(error, endpoint);
      }
    }
  } catch (error) {
    if (signal?.aborted || !(error instanceof WaitTimeoutError)) throw error;
    throw new UnavailableError(error.message, { cause: error });
  }
}

function explained(error: TransportError, endpoint: string): Error {
  if (error.status === 'cancelled')
    return new ClosedError(`${method}: the connection was closed`, { cause: error });
  return toConclaveError(error, `${method} from ${endpoint}`, false);
}

interface Source {
  readonly admin: AdminTransport;
  readonly endpoint: string;
  readonly runtime: Runtime;
  readonly signal: AbortSignal;
}

/** Writes the snapshot to `file`, verifies it, and returns its size in bytes. */
async function receive(
  source: Source,
  file: PartialFile,
  mayOverwrite: boolean,
  onProgress: (progress: SnapshotProgress) => void,
): Promise<number> {
  const check = new SnapshotCheck();
  try {
    for await (const { bytes, remainingBytes } of chunks(source)) {
      await file.write(bytes);
      check.update(bytes);
      onProgress({ receivedBytes: check.size, totalBytes: check.size + Number(remainingBytes) });
    }
    const problem = check.verify();
    if (problem !== undefined)
      throw new UnavailableError(`${method} from ${source.endpoint}: ${problem}; nothing was saved`);
    await file.finish(mayOverwrite);
    return check.size;
  } catch (error) {
    await file.discard();
    throw error;
  }
}

/** Yields the chunks of the snapshot. Throws if no chunk arrives for `idleTimeoutMs`. */
async function* chunks({
  admin,
  endpoint,
  runtime,
  signal,
}: Source): AsyncGenerator<SnapshotPiece, void, undefined> {
  const idle = new AbortController();
  const stream = admin.snapshot(endpoint, AbortSignal.any([signal, idle.signal]));
  try {
    while (true) {
      const timer = runtime.setTimer(idleTimeoutMs, () => idle.abort(), { isLimit: true });
      const next = await stream.next().finally(() => timer.cancel());
      if (next.done) return;
      yield next.value;
    }
  } catch (error) {
    if (!idle.signal.aborted || signal.aborted) throw error;
    throw new TransportError('unavailable', `no data received for ${idleTimeoutMs} ms`, { cause: error });
  } finally {
    await stream.return(); // closes the stream if the consumer stopped early
  }
}

async function exists(path: string): Promise<boolean> {
  return access(path).then(
    () => true,
    () => false,
  );
}
