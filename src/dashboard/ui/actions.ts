import { counted, plural } from '../../base/format.js';
import { checkNamespace, encodeName } from '../../base/keys.js';
import { pastedName } from '../../base/pasted-text.js';
import { checkOptions } from '../../base/wait.js';
import { describeOwner } from '../../core/wait-queue/ticket-value.js';
import type { Conclave, WaitQueueKind } from '../../index.js';
import { ifVersion, isNextRunVersion, whyUnread } from '../../queue/read/index.js';
import { ownerName } from '../overview/diagnosis/finding.js';
import { isBulk, type UiAction, type UiTargetKind } from './action.js';
import { HttpError } from './responses.js';

type JobAction = Extract<UiAction, { readonly id: string }>;

interface Shape {
  /** The kinds of resource that the action applies to. */
  readonly kinds: readonly UiTargetKind[];
  /** The action's required string fields, besides `do`. */
  readonly fields: readonly string[];
  /** The values that the optional field `scope` can have. */
  readonly scopes?: readonly NonNullable<JobAction['scope']>[];
}

const waitQueueKinds: readonly WaitQueueKind[] = ['mutex', 'rwLock', 'semaphore', 'election'];
const queueAction: Shape = { kinds: ['queue'], fields: [] };
const jobAction: Shape = { kinds: ['queue'], fields: ['id'] };
const shapes: Readonly<Record<UiAction['do'], Shape>> = {
  ask: { kinds: waitQueueKinds, fields: ['reason'] },
  force: { kinds: waitQueueKinds, fields: ['reason', 'key', 'fencingToken'] },
  pause: queueAction,
  resume: queueAction,
  retry: { ...jobAction, scopes: ['all'] },
  drop: { ...jobAction, scopes: ['all'] },
  run: jobAction,
  cancel: { ...jobAction, scopes: ['schedule', 'all'] },
  open: { kinds: ['gate'], fields: ['revision'] },
};

/** Validates the body of a request, without I/O. @throws TypeError, RangeError if the action is invalid */
export function checkAction(body: object): UiAction {
  const action = body as UiAction & Readonly<Record<string, unknown>>;
  if (typeof action.do !== 'string' || !Object.hasOwn(shapes, action.do))
    throw new RangeError(`do must be one of ${Object.keys(shapes).join(', ')}`);
  const { kinds, fields, scopes = [] } = shapes[action.do];
  // Elsewhere a group would have no effect, but `beforeChange` might authorize the action because of it.
  const allowsGroup = action.do === 'pause' || action.do === 'resume' || action.scope === 'all';
  const isClearing = action.do === 'drop' && action.scope === 'all' && action.state === 'finished';
  const optional = [
    ...(kinds.includes('queue') && action.scope !== 'all' ? ['version'] : []),
    ...(action.do === 'ask' ? ['fencingTokens'] : []),
    ...(scopes.length > 0 ? ['scope'] : []),
    ...(action.scope === 'all' ? ['revision'] : []),
    ...(allowsGroup ? [isClearing ? 'state' : 'group'] : []),
  ];
  checkOptions(action, ['do', 'thing', ...fields, ...optional], action.do);
  checkOptions(action.thing, ['namespace', 'kind', 'name'], 'thing');
  checkNamespace(action.thing.namespace);
  encodeName(action.thing.name);
  if (!kinds.includes(action.thing.kind)) throw new RangeError(`thing.kind must be ${kinds.join(' or ')}`);
  for (const name of [...fields, ...['group', 'version'].filter((each) => each in action)])
    if (typeof action[name] !== 'string' || action[name] === '')
      throw new TypeError(`${name} must be a non-empty string`);
  if ('reason' in action && (action.reason as string).trim() === '')
    throw new TypeError('reason must not be blank');
  if (action.scope !== undefined && !scopes.some((scope) => scope === action.scope))
    throw new RangeError(
      `The scope of ${action.do} must be "${scopes.join('" or "')}", or be omitted to act on one job`,
    );
  if (action.scope === 'all' && action.id !== '*') throw new RangeError('id must be "*" if scope is "all"');
  if (action.group !== undefined) encodeName(action.group as string);
  else if (action.do === 'cancel' && action.scope === 'all')
    throw new TypeError(
      'cancel with the scope "all" requires a group. To clear a whole queue, use conclave queue clear',
    );
  if (action.do === 'cancel' && action.scope === 'schedule') encodeName(action.id);
  for (const name of ['fencingToken', 'revision']) if (name in action) checkRevision(action[name], name);
  if (action.do !== 'ask') return action;
  if (!Array.isArray(action.fencingTokens) || action.fencingTokens.length === 0)
    throw new TypeError('fencingTokens must be a non-empty array');
  for (const token of action.fencingTokens) checkRevision(token, 'each of fencingTokens');
  return action;
}

function checkRevision(value: unknown, what: string): void {
  if (typeof value !== 'string' || !/^[1-9]\d{0,17}$/.test(value))
    throw new RangeError(`${what} must be a positive integer, as a string of decimal digits`);
}

/** Requires what `checkAction` leaves optional for a count. @throws TypeError */
export function checkIsConditional(action: UiAction): void {
  const field = isBulk(action) ? 'revision' : 'version';
  if (action.thing.kind === 'queue' && !(field in action))
    throw new TypeError(
      `${field} is required, so that the action applies only to what was shown. Reload the page.`,
    );
}

/** Keeps an action from converting a queue. @throws HttpError with status 409 if the queue has another format */
export async function checkQueueFormat({ store }: Conclave, { thing }: UiAction): Promise<void> {
  const why = thing.kind === 'queue' && (await whyUnread(store, thing));
  if (why) throw new HttpError(409, `Nothing was changed: ${why}`);
}

/**
 * Performs an action on one resource, job or schedule. See `BulkActions` for the others.
 *
 * @param conclave a client in the action's namespace
 * @returns a sentence that describes the result
 * @throws HttpError with status 409 if there is nothing to act on, and any error of the underlying method
 */
export async function perform(conclave: Conclave, action: UiAction): Promise<string> {
  const { kind, name } = action.thing;
  switch (action.do) {
    case 'ask':
      return requestRelease(conclave, action);
    case 'force': {
      const options = {
        reason: action.reason,
        ticket: action.key,
        fencingToken: BigInt(action.fencingToken),
      };
      const released = await conclave.forceRelease(kind as WaitQueueKind, name, options);
      if (!released) throw conflict(`That holder or waiter of ${name} is already gone`);
      return `Force-released ${name} from ${released.holder?.name ?? describeOwner(released.owner)}.`;
    }
    case 'pause':
      return pause(conclave, action);
    case 'resume':
      return resume(conclave, action);
    case 'retry':
      if (await conclave.queue(name).deadLetters.retry(action.id, asShown(action)))
        return `Moved job ${action.id} back to queue ${name}.`;
      throw conflict(`Queue ${name} has no dead-letter job ${action.id}`);
    case 'drop':
      if (await conclave.queue(name).deadLetters.drop(action.id, asShown(action)))
        return `Dropped job ${action.id} from queue ${name}.`;
      throw conflict(`Queue ${name} has no dead-letter job ${action.id}`);
    case 'run':
      if (await conclave.queue(name).change(action.id, { delayMs: 0 }, asShown(action)))
        return `Removed the delay of job ${action.id} in queue ${name}.`;
      throw conflict(`Queue ${name} has no waiting job ${action.id}`);
    case 'cancel':
      if (action.scope === 'schedule') return deleteSchedule(conclave, action);
      return cancel(conclave, action);
    case 'open':
      return openGate(conclave, name, BigInt(action.revision));
  }
}

/** Reports the state of the gate, because a retried request cannot know whether it opened the gate itself. */
async function openGate(conclave: Conclave, name: string, revision: bigint): Promise<string> {
  const later = await conclave.gate(name).openIfClosedAt(revision);
  if (!later) return `Gate ${name} is open.`;
  throw new HttpError(
    409,
    `Gate ${name} was closed again by ${ownerName(later)}, and stays closed. Check why before you open it.`,
  );
}

async function requestRelease(
  conclave: Conclave,
  { thing: { kind, name }, reason, fencingTokens }: Extract<UiAction, { readonly do: 'ask' }>,
): Promise<string> {
  const options = { reason, fencingTokens: fencingTokens.map(BigInt) };
  const asked = await conclave.requestRelease(kind as WaitQueueKind, name, options);
  if (asked.length === 0) {
    const shown = plural(fencingTokens.length, 'That holder no longer holds', 'Those holders no longer hold');
    throw conflict(`${shown} ${name}`);
  }
  const gone = new Set(options.fencingTokens).size - asked.length;
  const others = gone === 0 ? '' : ` ${counted(gone, 'other holder')} no longer held it.`;
  return `Asked ${asked.map(({ holder }) => holder?.name ?? 'its holder').join(', ')} to release ${name}.${others}`;
}

type QueueAction = Pick<JobAction, 'thing' | 'group'>;

export function groupOf({ group }: QueueAction): { readonly group?: string } {
  return group === undefined ? {} : { group };
}

export function subjectOf({ thing, group }: QueueAction): string {
  if (group === undefined) return `queue ${thing.name}`;
  return `group ${pastedName(group) === group ? group : `"${group}"`} of queue ${thing.name}`;
}

/** Returns the options that restrict a change to what the page showed. */
function asShown({ version }: Pick<JobAction, 'version'>): object {
  return { [ifVersion]: version };
}

type PauseAction = QueueAction & Pick<JobAction, 'version'>;

async function pause(conclave: Conclave, action: PauseAction): Promise<string> {
  const { thing, group } = action;
  await conclave.queue(thing.name).pause({ ...groupOf(action), ...asShown(action) });
  return `Paused ${group === undefined ? thing.name : subjectOf(action)}.`;
}

async function resume(conclave: Conclave, action: PauseAction): Promise<string> {
  const { thing, group } = action;
  const queue = conclave.queue(thing.name);
  const note =
    group !== undefined && (await queue.limits()).paused ? ' The whole queue is still paused.' : '';
  await queue.resume({ ...groupOf(action), ...asShown(action) });
  return `Resumed ${group === undefined ? thing.name : subjectOf(action)}.${note}`;
}

async function cancel(conclave: Conclave, action: JobAction): Promise<string> {
  const { thing, id, version } = action;
  const was = await conclave.queue(thing.name).cancel(id, asShown(action));
  const job = `job ${id} in queue ${thing.name}`;
  if (!was) throw conflict(`Queue ${thing.name} has no waiting or running job ${id}`);
  if (was === 'running') return `Requested the cancellation of running ${job}. It may still complete.`;
  return isNextRunVersion(version) ? `Canceled only the next run of ${job}.` : `Canceled ${job}.`;
}

async function deleteSchedule(conclave: Conclave, action: JobAction): Promise<string> {
  const {
    thing: { name: queue },
    id: schedule,
  } = action;
  if (await conclave.queue(queue).unschedule(schedule, asShown(action)))
    return `Deleted schedule ${schedule} of queue ${queue}. Jobs that it already enqueued stay in the queue.`;
  throw conflict(`Queue ${queue} has no schedule ${schedule}`);
}

function conflict(reason: string): HttpError {
  return new HttpError(409, `${reason}. Nothing was changed.`);
}
