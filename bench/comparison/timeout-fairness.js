// Measures fairness for a service with a short wait timeout that competes with clients that always want the
// lock. It runs in virtual time, because the result depends on the order of grants and not on the speed of
// the machine.
import { World } from 'conclave/testing';

const others = 3;
const workMs = 300;
const minuteMs = 60_000;

/** @returns {Promise<number>} the fraction of its fair share that the service received */
export async function shareWithTimeout({ everyMs = 500, timeoutMs = 1_500 } = {}) {
  const world = await World.open({ trace: false });
  let isStopped = false;
  let [ownGrants, otherGrants] = [0, 0];

  async function acquireRepeatedly() {
    const client = await world.client();
    while (!isStopped) {
      await client.mutex('m').run(() => world.sleep(client, workMs));
      otherGrants++;
    }
  }
  async function serve() {
    const client = await world.client();
    const requests = [];
    while (world.now() < minuteMs) {
      const request = client.mutex('m').run(() => world.sleep(client, workMs), { timeoutMs });
      requests.push(
        request.then(
          () => ownGrants++,
          () => {},
        ),
      ); // Timeouts are expected.
      await world.sleep(client, everyMs);
    }
    isStopped = true;
    await Promise.all(requests);
  }
  await world.run(Promise.all([serve(), ...Array.from({ length: others }, acquireRepeatedly)]), {
    limitMs: 2 * minuteMs,
  });
  await world[Symbol.asyncDispose]();
  return (ownGrants * (others + 1)) / (ownGrants + otherGrants);
}
