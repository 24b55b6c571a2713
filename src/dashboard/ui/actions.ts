import { counted } from '../../base/format.js';
import { checkNamespace, encodeName } from '../../base/keys.js';
import { checkOptions } from '../../base/wait.js';
import type { Conclave, LineKind } from '../../index.js';
import type { Action, TargetKind } from './action.js';
import { HttpError } from './responses.js';

type JobAction = Extract<Action, { readonly id: string }>;

interface Shape {
  /** The kinds of resource that the action applies to. */
  readonly kinds: readonly TargetKind[];
  /** The action's required string fields, besides `do`. */
  readonly fields: readonly string[];
  /** The value that the optional field `scope` can have. */
  readonly scope?: JobAction['scope'];
}

const waitQueueKinds: readonly LineKind[] = ['mutex', 'rwLock', 'semaphore', 'election'];
const queueAction: Shape = { kinds: ['queue'], fields: [] };
const jobAction: Shape = { kinds: ['queue'], fields: ['id'] };
const shapes: Readonly<Record<Action['do'], Shape>> = {
  ask: { kinds: waitQueueKinds, fields: ['reason'] },
  force: { kinds: waitQueueKinds, fields: ['reason', 'key', 'fencingToken'] },
  pause: queueAction,
  resume: queueAction,
  retry: { ...jobAction, scope: 'all' },
  drop: { ...jobAction, scope: 'all' },
  run: jobAction,
  cancel: { ...jobAction, scope: 'schedule' },
  open: { kinds: ['gate'], fields: [] },
};

/** Validates the body of a request, without I/O. @throws TypeError, RangeError if the action is invalid */
export function checkAction(body: object): Action {
  const action = body as Action & Readonly<Record<string, unknown>>;
  if (typeof action.do !== 'string' || !Object.hasOwn(shapes, action.do))
    throw new RangeError(`do must be one of ${Object.keys(shapes).join(', ')}`);
  const { kinds, fields, scope } = shapes[action.do];
  checkOptions(action, ['do', 'thing', ...fields, ...(scope ? ['scope'] : [])], action.do);
  checkOptions(action.thing, ['namespace', 'kind', 'name'], 'thing');
  checkNamespace(action.thing.namespace);
  encodeName(action.thing.name);
  if (!kinds.includes(action.thing.kind)) throw new RangeError(`thing.kind must be ${kinds.join(' or ')}`);
  for (const name of fields)
    if (typeof action[name] !== 'string' || action[name] === '')
      throw new TypeError(`${name} must be a non-empty string`);
  if (action.scope !== undefined && action.scope !== scope)
    throw new RangeError(`The scope of ${action.do} must be "${scope}", or be omitted to act on one job`);
  if (action.scope === 'all' && action.id !== '*') throw new RangeError('id must be "*" if scope is "all"');
  if (action.do === 'cancel' && action.scope === 'schedule') encodeName(action.id);
  if (action.do === 'force' && !/^\d{1,19}$/.test(action.fencingToken))
    throw new RangeError('fencingToken must be a string of decimal digits');
  return action;
}

/**
 * Performs an action.
 *
 * @param conclave a client in the action's namespace
 * @returns a sentence that describes the result
 * @throws HttpError with status 409 if there is nothing to act on, and any error of the underlying method
 */
export async function perform(conclave: Conclave, action: Action): Promise<string> {
  const { kind, name } = action.thing;
  switch (action.do) {
    case 'ask': {
      const holders = await conclave.requestRelease(kind as LineKind, name, { reason: action.reason });
      if (holders.length === 0) throw conflict(`${name} is not held`);
      return `Asked ${holders.map(({ holder }) => holder?.name ?? 'its holder').join(', ')} to release ${name}.`;
    }
    case 'force': {
      const options = {
        reason: action.reason,
        ticket: action.key,
        fencingToken: BigInt(action.fencingToken),
      };
      const released = await conclave.forceRelease(kind as LineKind, name, options);
      if (!released) throw conflict(`That process no longer holds or waits for ${name}`);
      return `Force-released ${name} from ${released.holder?.name ?? 'another program'}.`;
    }
    case 'pause':
      await conclave.queue(name).pause();
      return `Paused ${name}.`;
    case 'resume':
      await conclave.queue(name).resume();
      return `Resumed ${name}.`;
    case 'retry':
      if (action.scope === 'all') return retryAll(conclave, name);
      if (await conclave.queue(name).deadLetters.retry(action.id))
        return `Moved job ${action.id} back to queue ${name}.`;
      throw conflict(`Queue ${name} has no dead-letter job ${action.id}`);
    case 'drop':
      if (action.scope === 'all') return dropAll(conclave, name);
      if (await conclave.queue(name).deadLetters.drop(action.id))
        return `Dropped job ${action.id} from queue ${name}.`;
      throw conflict(`Queue ${name} has no dead-letter job ${action.id}`);
    case 'run':
      if (await conclave.queue(name).change(action.id, { delayMs: 0 }))
        return `Removed the delay of job ${action.id} in queue ${name}.`;
      throw conflict(`Queue ${name} has no waiting job ${action.id}`);
    case 'cancel':
      if (action.scope === 'schedule') return deleteSchedule(conclave, name, action.id);
      if (await conclave.queue(name).cancel(action.id)) return `Canceled job ${action.id} in queue ${name}.`;
      throw conflict(`Queue ${name} has no waiting or running job ${action.id}`);
    case 'open':
      await conclave.gate(name).open();
      return `Opened ${name}.`;
  }
}

async function retryAll(conclave: Conclave, queue: string): Promise<string> {
  const count = await conclave.queue(queue).deadLetters.retryAll();
  if (count === 0) throw conflict(`Queue ${queue} has no dead-letter jobs that can be retried`);
  return `Moved ${counted(count, 'dead-letter job')} back to queue ${queue}.`;
}

async function dropAll(conclave: Conclave, queue: string): Promise<string> {
  const count = await conclave.queue(queue).deadLetters.dropAll();
  if (count === 0) throw conflict(`Queue ${queue} has no dead-letter jobs`);
  return `Dropped ${counted(count, 'dead-letter job')} from queue ${queue}.`;
}

async function deleteSchedule(conclave: Conclave, queue: string, schedule: string): Promise<string> {
  if (await conclave.queue(queue).unschedule(schedule))
    return `Deleted schedule ${schedule} of queue ${queue}. Jobs that it already enqueued stay in the queue.`;
  throw conflict(`Queue ${queue} has no schedule ${schedule}`);
}

function conflict(reason: string): HttpError {
  return new HttpError(409, `${reason}. Nothing was changed.`);
}
