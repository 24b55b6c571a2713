import type { Conclave, SetOptions, StandardSchema, WaitOptions } from '../../../src/index.js';
import { isConclaveError } from '../../../src/index.js';
import { checkValidatedConfig } from '../history/invariants/validated-config.js';
import { randomInt } from './locking.js';
import { slowSchema } from './slow-schema.js';
import type { Workload, WorkloadContext } from './workload.js';

/** One value, either of `config` or of `settings`. */
interface Target {
  readonly live: AsyncDisposable & { ready(options: WaitOptions): Promise<void> };
  readonly key: string;
  current(): string | undefined;
  set(value: string, options: SetOptions): Promise<bigint>;
  remove(options: SetOptions): Promise<void>;
}

const fallback = 'valid/fallback';

/** Clients with a schema write with `ifRevision`, while clients without one store invalid values. */
// guarantees.md: last-good-value
export const validatedConfig: Workload = {
  name: 'validated-config',
  weight: 2,
  latencyMs: 20,
  leavesKeys: ['conclave/config/'],
  sometimes: [
    'set: ok',
    'set: CONFLICT',
    'set: INVALID_VALUE',
    'remove: ok',
    'remove: CONFLICT',
    'corrupt: ok',
  ],

  async runRound(context) {
    const { conclave, random, seed = 0, signal } = context;
    const target = (seed % 2 === 0 ? configOf : settingOf)(conclave, slowSchema(context));
    await using live = target.live;
    await live.ready({ signal });
    const reader = random.uint32();
    for (let writes = randomInt(context, 1, 4); writes > 0; writes--) {
      await write(context, target).catch((error: unknown) => {
        if (!isConclaveError(error, 'CONFLICT', 'INVALID_VALUE')) throw error;
      });
      await context.pause(random.between(0, 100));
      context.note('current', target.key, { reader, value: target.current() });
    }
  },

  check: checkValidatedConfig,
};

async function write(context: WorkloadContext, target: Target): Promise<unknown> {
  const { conclave, random, signal } = context;
  const { key } = target;
  const tag = `${context.name}/${random.uint32()}`;
  const roll = random.next();
  if (roll < 0.2) {
    const value = `invalid/${tag}`;
    const unchecked = conclave.config<string>({ path: key });
    return context.call('corrupt', key, { value }, () => unchecked.set(value, { force: true }));
  }
  const { kvs } = await conclave.store.get(key, { signal });
  const options = { ifRevision: kvs[0]?.modRevision ?? 0n };
  const ifRevision = Number(options.ifRevision);
  await context.pause(random.between(0, 150));
  if (roll < 0.4) return context.call('remove', key, { ifRevision }, () => target.remove(options));
  const value = `${roll < 0.5 ? 'invalid' : 'valid'}/${tag}`;
  const set = (): Promise<bigint> => target.set(value, options);
  return context.call('set', key, { value, ifRevision }, set, (revision) => ({ revision: Number(revision) }));
}

function configOf(conclave: Conclave, schema: StandardSchema<string>): Target {
  const live = conclave.config('c', { schema, fallback });
  return {
    live,
    key: live.key,
    current: () => (live.current === fallback ? undefined : live.current),
    set: (value, options) => live.set(value, options),
    remove: (options) => live.clear(options),
  };
}

function settingOf(conclave: Conclave, schema: StandardSchema<string>): Target {
  const live = conclave.settings('s', { schema });
  return {
    live,
    key: `${live.prefix}a`,
    current: () => live.current.get('a'),
    set: (value, options) => live.set('a', value, options),
    remove: (options) => live.delete('a', options),
  };
}
