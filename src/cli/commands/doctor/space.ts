import { bytesText, counted, shellWord } from '../../../base/format.js';
import type { Conclave } from '../../../index.js';
import { estimateQueues, type QueueUsage } from '../../../queue/read/index.js';
import { isSpaceExceeded } from '../../../store/request/outcome.js';
import { oneLine } from '../../failure.js';
import { evaluateSpace, isShortOfSpace } from './cluster.js';
import { type CheckContext, type CheckResult, note } from './finding.js';

const maxListed = 10;
/** The size to assume if etcd reports none: its default quota. */
const unknownBytes = 2 * 2 ** 30;

/** What each kind of key is called, and the command that deletes it. */
const kinds: Readonly<Record<QueueUsage['kind'], readonly [noun: string, command: string]>> = {
  results: ['retained result', 'clear-finished'],
  kept: ['kept flow result', 'clear-finished'],
  cancelled: ['cancel outcome', 'clear-finished'],
  recent: ['recent record', 'clear-finished'],
  dead: ['dead letter', 'drop --all'],
  jobs: ['unfinished job', 'clear'],
};

/** Checks the size of the database and, only if space is short, finds the queues that use it. */
export async function checkSpace({ conclave, reachable }: CheckContext): Promise<readonly CheckResult[]> {
  const { namespace } = conclave;
  const isShort = reachable.length > 0 ? isShortOfSpace(reachable) : await isOverQuota(conclave);
  if (!isShort) return evaluateSpace(reachable);
  const inUse = Math.max(0, ...reachable.map(({ status }) => Number(status.dbSizeInUseBytes)));
  let usages: readonly QueueUsage[];
  try {
    const { store, namespace } = conclave;
    const queues = await Array.fromAsync(conclave.queues(), (name) => ({ namespace, name }));
    usages = await estimateQueues(store, queues, inUse || unknownBytes);
  } catch (error) {
    return [...evaluateSpace(reachable), note('space', `the queues were not measured: ${oneLine(error)}`)];
  }
  const total = usages.reduce((sum, { bytes }) => sum + bytes, 0);
  const about = (bytes: number): string => `about ${bytesText(Math.min(bytes, inUse || Infinity))}`;
  const size = Math.max(0, ...reachable.map(({ status }) => Number(status.dbSizeBytes)));
  const isCause = size > 0 && total > size / 2;
  const summary = `the live keys of the queues in namespace ${namespace} use ${about(total)} (estimated from a sample)`;
  const rest = `. ${size > 0 ? 'That does not explain the size. ' : ''}The rest is history, free pages, other keys, or large values that the sample missed. If a compaction has not freed it, run conclave doctor with each other --namespace`;
  const large = usages.filter(({ bytes }) => bytes > (usages[0]?.bytes ?? 0) / 100);
  const others = large.slice(maxListed).reduce((sum, { bytes }) => sum + bytes, 0);
  // Without the endpoints, a copied command could delete the jobs of another cluster.
  const target = `--endpoints ${shellWord(conclave.store.endpoints.join(','))} --namespace ${shellWord(namespace)}`;
  return [
    ...evaluateSpace(reachable, isCause ? liveKeysAdvice : undefined),
    note('space', isCause ? summary : summary + rest),
    ...large.slice(0, maxListed).map(({ queue, kind, count, bytes }) => {
      const [noun, command] = kinds[kind];
      const operand = `${queue.startsWith('-') ? '-- ' : ''}${shellWord(queue)}`;
      return {
        ...note('space', `queue ${JSON.stringify(queue)} has ${about(bytes)} in ${counted(count, noun)}`),
        advice: `to delete ${kind === 'jobs' ? 'the waiting jobs unprocessed' : 'them'}: conclave queue ${command} ${target} ${operand}`,
      };
    }),
    ...(others > 0 ? [note('space', `${about(others)} is in smaller entries, which are not listed`)] : []),
  ];
}

const liveKeysAdvice =
  'most of the space holds live keys, which no compaction frees. Raise --quota-backend-bytes, or delete the keys listed below and then follow "etcd is over quota" in docs/operations/runbooks.md';

/** Without the status, only a rejected write shows the alarm. A lease needs no permission to write. */
async function isOverQuota({ store }: Conclave): Promise<boolean> {
  const revoking = store.lease.grant({ ttlSeconds: 30 }).then(({ id }) => store.lease.revoke(id));
  return await revoking.then(() => false, isSpaceExceeded);
}
