import { isConclaveError } from '../../index.js';
import { type Command, command } from '../command.js';
import { exitStatus, Failure, oneLine } from '../failure.js';
import { escapeControls } from '../io/printing.js';
import { progressBar, StatusLine } from '../io/status-line.js';

export const snapshotSave: Command = command({
  name: 'snapshot save',
  description: `Save the database of etcd to a file.

The first of the --endpoints that answers is asked. FILE appears when it is complete and its checksum is right; until
then there is FILE, a number and .part. It holds all data and the hashes of passwords, so only its owner may read it.

"etcdutl snapshot restore FILE" makes a new cluster of it; before etcd 3.5 that is "etcdctl snapshot restore FILE".`,
  examples: ['conclave snapshot save backup.db'],
  operands: ['FILE'],
  options: { force: { description: 'replace a file of that name, once the new one is complete' } },
  statuses: { 73: 'FILE exists already (see --force), or cannot be written' },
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
    print({ path, endpoint, sizeBytes }, `${path}: ${sizeBytes} bytes from ${endpoint}, checksum right`);
  },
});

/** Rethrows the error, as a `Failure` if it concerns the output file. */
function explain(error: unknown): never {
  const isThere = isConclaveError(error, 'ALREADY_EXISTS');
  if (!isThere && !(error instanceof Error && 'syscall' in error)) throw error;
  const text = isThere ? `${oneLine(error)}: --force replaces it` : oneLine(error);
  throw new Failure(exitStatus.cannotCreate, text, { cause: error });
}

function mebibytes(bytes: number): number {
  return Math.ceil(bytes / 2 ** 20);
}
