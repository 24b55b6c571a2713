import { isConclaveError } from '../../index.js';
import { type Command, command } from '../command.js';
import { exitStatus, Failure, oneLine, usageError } from '../failure.js';
import { escapeControls } from '../io/printing.js';
import { progressBar, StatusLine } from '../io/status-line.js';

export const snapshotSave: Command = command({
  name: 'snapshot save',
  description: `Save a snapshot of the etcd database to a file.

Downloads the snapshot from the first reachable endpoint into a temporary .part file next to FILE. FILE appears only
after the download is complete and its checksum is verified. The snapshot contains all data, including password hashes,
so only its owner can read it.

To create a new cluster from the snapshot, run "etcdutl snapshot restore FILE" (before etcd 3.5, "etcdctl snapshot
restore FILE").`,
  examples: ['conclave snapshot save backup.db'],
  operands: ['FILE'],
  options: { force: { description: 'overwrite an existing FILE once the new snapshot is complete' } },
  statuses: { 73: 'FILE already exists (see --force) or cannot be written' },
  prepare(args, { namespace }) {
    if (namespace !== undefined)
      throw usageError('--namespace cannot limit a snapshot, which contains all keys of etcd. Omit it');
    return args;
  },
  async run({ store }, { operands: [path], options: { force: overwrite } }, { print, signals }) {
    using line = new StatusLine();
    const saving = store.maintenance.snapshot(path, {
      overwrite,
      signal: signals.interruption(),
      onProgress: ({ receivedBytes, totalBytes }) =>
        line.show(
          `${escapeControls(path)} ${progressBar(mebibytes(receivedBytes), mebibytes(totalBytes), 'MiB')}`,
        ),
    });
    const { endpoint, sizeBytes } = await saving.catch(explain);
    line.clear();
    print({ path, endpoint, sizeBytes }, `${path}: ${sizeBytes} bytes from ${endpoint}, checksum verified`);
  },
});

/** Rethrows the error, as a `Failure` if it concerns the output file. */
function explain(error: unknown): never {
  const isThere = isConclaveError(error, 'ALREADY_EXISTS');
  if (!isThere && !(error instanceof Error && 'syscall' in error)) throw error;
  const text = isThere ? `${oneLine(error)}. Use --force to overwrite it` : oneLine(error);
  throw new Failure(exitStatus.cannotCreate, text, { cause: error });
}

function mebibytes(bytes: number): number {
  return Math.ceil(bytes / 2 ** 20);
}
