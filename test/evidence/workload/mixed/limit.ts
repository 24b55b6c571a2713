import type { Delivery } from '../../../../src/index.js';
import type { Random } from '../../../../src/testing/random.js';
import type { Defaults } from '../../history/limits/stored-limits.js';
import type { Actor } from './actor.js';

const scopes: readonly { readonly group?: string }[] = [{}, { group: 'a' }, { group: 'b' }];

export function drawDefaults(random: Random): Defaults {
  const upTo = (max: number): number => 1 + Math.floor(random.between(0, max));
  const groupConcurrency = upTo(3);
  return {
    groupConcurrency,
    strictGroupOrder: groupConcurrency === 1 && random.next() < 0.5,
    ...(random.next() < 0.4 && { groupRate: { max: upTo(3), perMs: 300 } }),
    ...(random.next() < 0.25 && { maxRunning: upTo(4) }),
  };
}

/** Raises, lowers or removes a limit. */
export async function setLimits(actor: Actor): Promise<void> {
  const scope = scopeOf(actor);
  const concurrency = actor.pick([null, 1, 2, 3]);
  const max = actor.pick(scope.group ? [1, 2, 3] : [2, 4, 8]);
  const rate = actor.withProbability(0.3) ? null : { max, perMs: actor.pick([300, 600]) };
  const changes = { ...scope, ...actor.pick([{ concurrency }, { rate }, { concurrency, rate }]) };
  await actor.call('setLimits', changes, () => actor.queue.setLimits(changes));
}

/** Pauses for a duration, until a time, or until this call resumes. */
export async function pauseScope(actor: Actor): Promise<void> {
  const scope = scopeOf(actor);
  const forMs = durationOf(actor);
  const until = actor.wallNow() + forMs;
  const end = actor.pick([{ forMs }, { forMs }, { until: Math.ceil(until) }, undefined]);
  const options = { ...scope, ...end };
  await actor.call('pause', { ...(end && { until }), ...options }, () => actor.queue.pause(options));
  if (end) return;
  await actor.context.pause(actor.integer(0, 400));
  await actor.call('resume', scope, () => actor.queue.resume(scope));
}

export async function resumeScope(actor: Actor): Promise<void> {
  const scope = scopeOf(actor);
  await actor.call('resume', scope, () => actor.queue.resume(scope));
}

/** Reacts to HTTP 429. */
export async function postponeAndPause(actor: Actor, delivery: Delivery): Promise<void> {
  const group = actor.withProbability(0.9) ? delivery.group : undefined;
  const forMs = durationOf(actor);
  const input = { id: delivery.id, token: Number(delivery.fencingToken), group, forMs };
  await actor.call('postpone', { ...input, until: actor.wallNow() + forMs }, () =>
    delivery.postpone({ delayMs: forMs, pause: group === undefined ? 'queue' : 'group' }),
  );
}

export async function removeLimits(actor: Actor): Promise<void> {
  for (const scope of scopes) {
    await actor.call('resume', scope, () => actor.queue.resume(scope));
    await actor.queue.setLimits({ ...scope, concurrency: null, rate: null });
  }
}

/** Most jobs are in group `a`. */
function scopeOf(actor: Actor): { readonly group?: string } {
  return actor.pick([...scopes, { group: 'a' }]);
}

/** Only a pause of more than a second shows whether clock skew is corrected. */
function durationOf(actor: Actor): number {
  return actor.withProbability(0.1) ? 1_500 : actor.integer(1, 400);
}
