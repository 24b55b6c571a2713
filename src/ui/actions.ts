import { checkNamespace, encodeName } from '../base/keys.js';
import { checkOptions } from '../base/wait.js';
import type { Conclave, LineKind } from '../index.js';
import type { Action, ResourceKind } from '../overview/views.js';
import { HttpError } from './responses.js';

interface Shape {
  /** What it can be done to. */
  readonly kinds: readonly ResourceKind[];
  /** Its fields besides `do` and `thing`. */
  readonly texts: readonly string[];
}

const lines: readonly LineKind[] = ['mutex', 'rwLock', 'semaphore', 'election'];
const ofQueue: Shape = { kinds: ['queue'], texts: [] };
const ofJob: Shape = { kinds: ['queue'], texts: ['id'] };
const shapes: Readonly<Record<Action['do'], Shape>> = {
  ask: { kinds: lines, texts: ['reason'] },
  force: { kinds: lines, texts: ['reason', 'key', 'fencingToken'] },
  pause: ofQueue,
  resume: ofQueue,
  retry: ofJob,
  drop: ofJob,
  run: ofJob,
  cancel: ofJob,
  open: { kinds: ['gate'], texts: [] },
};

/** @throws TypeError, RangeError for one that means nothing */
export function checkAction(sent: object): Action {
  const action = sent as Action & Readonly<Record<string, unknown>>;
  if (typeof action.do !== 'string' || !Object.hasOwn(shapes, action.do))
    throw new RangeError(`do must be one of ${Object.keys(shapes).join(', ')}`);
  const { kinds, texts } = shapes[action.do];
  checkOptions(action, ['do', 'thing', ...texts], action.do);
  checkOptions(action.thing, ['namespace', 'kind', 'name'], 'thing');
  checkNamespace(action.thing.namespace);
  encodeName(action.thing.name);
  if (!kinds.includes(action.thing.kind)) throw new RangeError(`thing.kind must be ${kinds.join(' or ')}`);
  for (const name of texts)
    if (typeof action[name] !== 'string' || action[name] === '')
      throw new TypeError(`${name} must be a non-empty string`);
  if (action.do === 'force' && !/^\d{1,19}$/.test(action.fencingToken))
    throw new RangeError('fencingToken must be a string of decimal digits');
  return action;
}

/**
 * @param conclave of the action's namespace
 * @returns what was done, in a sentence
 * @throws HttpError if what the page had shown is gone; otherwise as the method that does it
 */
export async function perform(conclave: Conclave, action: Action): Promise<string> {
  const { kind, name } = action.thing;
  switch (action.do) {
    case 'ask': {
      const asked = await conclave.requestRelease(kind as LineKind, name, { reason: action.reason });
      if (asked.length === 0) throw overtaken(`${name} is not held`);
      return `Asked ${asked.map(({ holder }) => holder?.name ?? 'its holder').join(', ')} to release ${name}.`;
    }
    case 'force': {
      const options = {
        reason: action.reason,
        ticket: action.key,
        fencingToken: BigInt(action.fencingToken),
      };
      const hit = await conclave.forceRelease(kind as LineKind, name, options);
      if (!hit) throw overtaken(`That process no longer holds or waits for ${name}`);
      return `Force-released ${name} from ${hit.holder?.name ?? 'another program'}.`;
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
      throw overtaken(`Queue ${name} has no dead-letter job ${action.id}`);
    case 'drop':
      if (await conclave.queue(name).deadLetters.drop(action.id))
        return `Dropped job ${action.id} from queue ${name}.`;
      throw overtaken(`Queue ${name} has no dead-letter job ${action.id}`);
    case 'run':
      if (await conclave.queue(name).change(action.id, { delayMs: 0 }))
        return `Removed the delay of job ${action.id} in queue ${name}.`;
      throw overtaken(`Queue ${name} has no waiting job ${action.id}`);
    case 'cancel':
      if (await conclave.queue(name).cancel(action.id)) return `Canceled job ${action.id} in queue ${name}.`;
      throw overtaken(`Queue ${name} has no waiting or running job ${action.id}`);
    case 'open':
      await conclave.gate(name).open();
      return `Opened ${name}.`;
  }
}

function overtaken(why: string): HttpError {
  return new HttpError(409, `${why}. Nothing was changed.`);
}
