import assert from 'node:assert/strict';
import type { Conclave } from '../../src/client/conclave.js';
import { World } from '../../src/testing/world.js';
import { limitThroughput } from '../support/slow-etcd.js';
import type { Method } from './calls.js';

/** More than any window of the library, and more than etcd serves within a timeout. */
const count = 1_300;

/**
 * Makes concurrent calls to a healthy etcd that serves 250 requests per second.
 *
 * @param resources whether the calls use one resource, whose calls may be batched, or each its own
 */
export async function checkBurst(method: Method, resources: 'one' | 'many'): Promise<void> {
  await using world = await World.open({ trace: false });
  const client = await world.client();
  world.allowKeys('');
  const shared = await world.run(Promise.resolve(method.prepare(client)));
  const prepare = async (id: number) => (resources === 'one' ? shared : method.prepare(renaming(client, id)));
  const calls = await world.run(Promise.all(Array.from({ length: count }, (_, id) => prepare(id))));
  limitThroughput(world, client, { serviceMs: 4 });

  const results = await world.run(Promise.allSettled(calls.map((call, id) => call(id))), {
    limitMs: 3_600_000,
  });

  world.latency(client, { requestMs: 0, replyMs: 0 }); // closing thousands of resources is not part of the test
  const errors = results.flatMap((each) => (each.status === 'rejected' ? [String(each.reason)] : []));
  assert.equal(errors.length, 0, `${errors.length} calls failed, the first with ${errors[0]}`);
  if (method.applied && resources === 'one') assert.equal(await world.run(method.applied(client)), count);
}

/** Gives a call its own resource instead of "x". */
function renaming(client: Conclave, id: number): Conclave {
  return new Proxy(client, {
    get(target, name) {
      const member: unknown = Reflect.get(target, name);
      if (typeof member !== 'function') return member;
      return (...args: unknown[]): unknown =>
        Reflect.apply(
          member,
          target,
          args.map((each) => (each === 'x' ? `x${id}` : each)),
        );
    },
  });
}
