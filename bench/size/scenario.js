/**
 * What a scenario runs in: real.js measures it on etcd, and counted.js counts its steps in virtual time.
 *
 * @typedef {object} Environment
 * @property {() => Promise<import('conclave').Conclave>} connect opens a client
 * @property {<T>(name: string, work: () => Promise<T>) => Promise<T>} phase measures all clients during `work`
 * @property {(ms: number) => Promise<void>} sleep
 * @property {() => number} wallNow
 */

export const scenarioNames = [
  'schedules',
  'groups',
  'overrides',
  'delayed',
  'flows',
  'edits',
  'members',
  'settings',
];

/** @returns {Promise<(size: number, environment: Environment) => Promise<void>>} rejects on a wrong result */
export async function loadScenario(name) {
  const { run } = await import(`./scenarios/${name}.js`);
  return (size, environment) => {
    async function until(condition) {
      while (!(await condition())) await environment.sleep(50);
    }
    return run({ ...environment, until }, size);
  };
}

export const listOf = (length, itemAt) => Array.from({ length }, (_, i) => itemAt(i));

/** Makes `count` calls, 20 at a time, as the request handlers of a service would. */
export async function repeat(count, call) {
  let next = 0;
  await Promise.all(
    listOf(20, async () => {
      while (next < count) await call(next++);
    }),
  );
}

/** Starts a worker on a new client, and counts its jobs. */
export async function startWorker(connect, name, options) {
  const client = await connect();
  const worker = { handled: 0, close: () => client.close() };
  client
    .queue(name, options)
    .work(() => void worker.handled++, { concurrency: 20 })
    .catch((error) => {
      if (error.code !== 'CLOSED') throw error;
    });
  return worker;
}
