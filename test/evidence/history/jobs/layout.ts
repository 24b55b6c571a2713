import type { Violation } from '../record.js';
import { isUnfinished, type Snapshot, stateKeys, type StoredKey } from './snapshot.js';

/** Checks the keys of one job at one revision. */
export function checkLayout(keys: readonly StoredKey[], job: Snapshot): Violation[] {
  const all = (kind: string): StoredKey[] => keys.filter((each) => each.kind === kind);
  const [body] = all('job');
  const isRunning = job.state === 'running';
  const pointer = all('place')[0]?.value ?? body?.json.place;
  const slots = all('slot').map(({ key }) => key);
  const { admission } = job.record;
  const isAdmissible = job.state === 'ready' && admission?.group === job.content?.options.group;
  const invariants: readonly (readonly [rule: string, holds: boolean, what: string])[] = [
    ['layout', stateKeys(keys).length <= 1, 'is in several states'],
    ['layout', (body !== undefined) === isUnfinished(job), 'must have a body exactly while it is unfinished'],
    ['layout', !body || isRunning || pointer?.endsWith(`/${job.key}`) === true, `points to ${pointer}`],
    ['layout', body !== undefined || pointer === undefined, 'left its pointer behind'],
    ['layout', isRunning || !job.isCancelRequested, 'has a cancellation request but is not running'],
    ['exclusive', all('claim').length <= (isRunning ? 1 : 0), 'has a claim too many'],
    ['slot', slots.join() === slotOf(job), `must occupy the slots [${slotOf(job)}]`],
    ['slot', !admission || isAdmissible, 'has an admission, but is not a ready job of that group'],
  ];
  return invariants
    .filter(([, holds]) => !holds)
    .map(([rule, , what]) => ({ rule, what: `${what}; its keys: ${keys.map(({ key }) => key).join(', ')}` }));
}

/** Returns the key of the slot that the job must occupy, or '' if there is none. */
function slotOf({ state, content, record }: Snapshot): string {
  const group = content?.options.group;
  if (group === undefined) return '';
  if (state === 'ready' || state === 'running') return `slot/${group}/${record.slot ?? 'any'}`;
  return state === 'delayed' && record.delay?.slot !== undefined ? `slot/${group}/${record.delay.slot}` : '';
}
