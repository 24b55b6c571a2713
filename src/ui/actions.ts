import { counted } from '../base/format.js';
import { checkNamespace, encodeName } from '../base/keys.js';
import { checkOptions } from '../base/wait.js';
import type { Conclave, LineKind } from '../index.js';
import type { Action, TargetKind } from './action.js';
import { HttpError } from './responses.js';

interface Shape {
  /** The kinds of resource that the action applies to. */
  readonly kinds: readonly TargetKind[];
  /** The action's string fields, besides `do`. */
  readonly fields: readonly string[];
}

const lineKinds: readonly LineKind[] = ['mutex', 'rwLock', 'semaphore', 'election'];
const queueAction: Shape = { kinds: ['queue'], fields: [] };
const jobAction: Shape = { kinds: ['queue'], fields: ['id'] };
const shapes: Readonly<Record<Action['do'], Shape>> = {
  ask: { kinds: lineKinds, fields: ['reason'] },
  force: { kinds: lineKinds, fields: ['reason', 'key', 'fencingToken'] },
  pause: queueAction,
  resume: queueAction,
  retry: jobAction,
  drop: jobAction,
  run: jobAction,
  cancel: jobAction,
  retryAll: queueAction,
  dropAll: queueAction,
  unschedule: { kinds: ['queue'], fields: ['schedule'] },
  open: { kinds: ['gate'], fields: [] },
};

/** Validates the body of a request, without I/O. @throws TypeError, RangeError if the action is invalid */
export function checkAction(body: object): Action {
  const action = body as Action & Readonly<Record<string, unknown>>;
  if (typeof action.do !== 'string' || !Object.hasOwn(shapes, action.do))
    throw new RangeError(`do must be one of ${Object.keys(shapes).join(', ')}`);
  const { kinds, fields } = shapes[action.do];
  checkOptions(action, ['do', 'thing', ...fields], action.do);
  checkOptions(action.thing, ['namespace', 'kind', 'name'], 'thing');
  checkNamespace(action.thing.namespace);
  encodeName(action.thing.name);
  if (!kinds.includes(action.thing.kind)) throw new RangeError(`thing.kind must be ${kinds.join(' or ')}`);
  for (const name of fields)
    if (typeof action[name] !== 'string' || action[name] === '')
      throw new TypeError(`${name} must be a non-empty string`);
  if (action.do === 'unschedule') encodeName(action.schedule);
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
      return `Force-released ${name} from ${released.holder?.name ?? 'another client'}.`;
    }
    case 'pause':
      await conclave.queue(name).pause();
      return `Paused ${name}.`;
    case 'resume':
      await conclave.queue(name).resume();
      return `Resumed ${name}.`;
    case 'retry':
      if (await conclave.queue(name).deadLetters.retry(action.id))
        return `Moved job ${action.id} back to queue ${name}.`;
      throw conflict(`Queue ${name} has no dead-letter job ${action.id}`);
    case 'drop':
      if (await conclave.queue(name).deadLetters.drop(action.id))
        return `Dropped job ${action.id} from queue ${name}.`;
      throw conflict(`Queue ${name} has no dead-letter job ${action.id}`);
    case 'run':
      if (await conclave.queue(name).change(action.id, { delayMs: 0 }))
        return `Removed the delay of job ${action.id} in queue ${name}.`;
      throw conflict(`Queue ${name} has no waiting job ${action.id}`);
    case 'cancel':
      if (await conclave.queue(name).cancel(action.id)) return `Canceled job ${action.id} in queue ${name}.`;
      throw conflict(`Queue ${name} has no waiting or running job ${action.id}`);
    case 'retryAll': {
      const count = await conclave.queue(name).deadLetters.retryAll();
      if (count === 0) throw conflict(`Queue ${name} has no dead-letter jobs that can be retried`);
      return `Moved ${counted(count, 'dead-letter job')} back to queue ${name}.`;
    }
    case 'dropAll': {
      const count = await conclave.queue(name).deadLetters.dropAll();
      if (count === 0) throw conflict(`Queue ${name} has no dead-letter jobs`);
      return `Dropped ${counted(count, 'dead-letter job')} from queue ${name}.`;
    }
    case 'unschedule':
      if (await conclave.queue(name).unschedule(action.schedule))
        return `Deleted schedule ${action.schedule} of queue ${name}. Jobs that it already enqueued stay in the queue.`;
      throw conflict(`Queue ${name} has no schedule ${action.schedule}`);
    case 'open':
      await conclave.gate(name).open();
      return `Opened ${name}.`;
  }
}

function conflict(reason: string): HttpError {
  return new HttpError(409, `${reason}. Nothing was changed.`);
}
