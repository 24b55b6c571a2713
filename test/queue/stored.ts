/* The stored state of the queue "q", for tests that inspect or damage it on either format. */
import { toText } from '../../src/base/bytes.js';
import { encodeName } from '../../src/base/keys.js';
import { type KeyValue, prefix } from '../../src/index.js';
import { namesOf } from '../../src/queue/lists/stretch.js';
import { listIn, workerIn } from '../../src/queue/lists/values.js';
import { idOf } from '../../src/queue/model/names.js';
import { profileOf, type WorkerProfile, workerProfileIn } from '../../src/queue/model/worker-profile.js';
import type { World } from '../../src/testing/index.js';
import { isFormat2 } from '../support/queue-format.js';

const queuePrefix = 'conclave/queue/q/';

/** Returns the key of the body of a job with a chosen id. */
export function bodyKeyOf(id: string): string {
  return `${queuePrefix}job/${encodeName(id)}`;
}

/** Overwrites fields of the body of a job with a chosen id, as another application could. */
export async function patchBody(world: World, id: string, fields: object): Promise<void> {
  const [kv] = (await world.store.get(bodyKeyOf(id))).kvs;
  await world.store.put(
    bodyKeyOf(id),
    JSON.stringify({ ...(JSON.parse(toText(kv!.value)) as object), ...fields }),
  );
}

/** Deletes the key that the expiry of a lease would delete, but leaves the session alive. In format 2, the worker loses all jobs. */
export async function deleteClaim(
  { store }: Pick<World, 'store'>,
  { key }: { readonly key: string },
): Promise<void> {
  await store.remove(leasedKeyOf(key));
}

export async function leaseOfClaim({ store }: World, { key }: { readonly key: string }): Promise<bigint> {
  return (await store.get(leasedKeyOf(key))).kvs[0]!.lease;
}

/** Returns the ids of the jobs that are stored as running, even if their worker is gone. */
export async function runningIds(world: World): Promise<string[]> {
  if (isFormat2())
    return (await kvsBelow(world, 'live/assigned/'))
      .filter(({ key }) => toText(key).includes('/run/'))
      .flatMap((kv) => listIn(kv)!.stretches.flatMap((stretch) => namesOf(stretch).map(idOf)));
  const names = (await keysBelow(world, 'active/')).map((key) => key.split('/')[1]!);
  return [...new Set(names)].map(idOf);
}

/** Returns the keys that remain of jobs, without the queue's prefix. Outcomes and dead letters do not count. */
export async function leftoverKeys(world: World): Promise<string[]> {
  const ofJobs = isFormat2()
    ? /^(live\/(ready|group|delayed|assigned\/[^/]+\/run)|record|progress)\//
    : /^(ready|group|delayed|active|slot)\//;
  return (await keysBelow(world, '')).filter(
    (key) => ofJobs.test(key) || /^(job|place|held|next-run|cancel)\//.test(key),
  );
}

/** Returns the profiles in the tickets below `start`. In format 2, those of all workers with calls or jobs. */
export async function profiles(
  world: Pick<World, 'store'>,
  start: string,
): Promise<(WorkerProfile | undefined)[]> {
  if (!isFormat2())
    return (await kvsBelow(world, start)).filter(({ lease }) => lease !== 0n).map(workerProfileIn);
  const workers = (await kvsBelow(world, 'live/worker/')).map((kv) => workerIn(kv)!);
  return workers.filter(({ capacity }) => capacity > 0).map(({ profile }) => profileOf(profile));
}

/** Returns the key that expires with the session of a delivery. Any other hold's key is returned unchanged. */
export function leasedKeyOf(key: string): string {
  return isFormat2() ? key.replace(/assigned\/([^/]+)\/.*/, 'worker/$1') : key;
}

async function kvsBelow(world: Pick<World, 'store'>, start: string): Promise<readonly KeyValue[]> {
  return (await world.store.get(prefix(queuePrefix + start))).kvs;
}

async function keysBelow(world: World, start: string): Promise<string[]> {
  return (await kvsBelow(world, start)).map(({ key }) => toText(key).slice(queuePrefix.length));
}

/** Returns the prefix, within a queue, of the candidates for its maintenance. */
export function maintainers(): string {
  return isFormat2() ? 'maintainers/' : 'keepers/';
}

/** Checks whether a key is the format key of a queue, or one of those that keep processes of 0.5 out of it. */
export function isOfSeal(key: string): boolean {
  return (
    isFormat2() &&
    /(^|\/)(format\/2|floor\/ready\/\d|ready\/converted|keepers\/sealed|workers\/limits)$/.test(key)
  );
}
