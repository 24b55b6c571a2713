// Measures a fleet in a `World`. The same shape always has the same figures. Unless the shape has `etcdMs`,
// etcd needs no time, so every limit comes from the protocol.
import { World } from 'conclave/testing';
import { loadConclave } from '../comparison/builds.js';
import { costsPerJob, figuresOf } from './figures.js';
import { Fleet } from './fleet.js';

/** This many bytes of a request cost etcd as much time as the request itself. */
const bytesPerRequest = 7_000;
/** The CPU time that a client and etcd spend on opening and closing a watch, relative to a request. */
const watchCost = 0.68;
/** The same for a watch event. */
const eventCost = 0.063;

/**
 * @param {import('./shape.js').Shape} shape
 * @param {string} peer `conclave` or `checkout`
 */
export async function measureVirtual(shape, peer) {
  const world = await openWorld(shape);
  const readCosts = countCosts(world.engine);
  const fleet = new Fleet(environmentOf(world, shape, loadConclave(peer)), shape);
  await fleet.warmUp();
  const before = readCosts();
  const figures = figuresOf(shape, await fleet.measure());
  return { ...figures, ...costsPerJob(before, readCosts(), figures.started) };
}

/** Returns the revisions per job of a whole run, as history.js measures them on etcd. */
export async function countRevisions(shape) {
  const world = await openWorld(shape);
  const count = await new Fleet(environmentOf(world, shape, loadConclave('conclave')), shape).runToEnd();
  return Number(world.revision) / count;
}

async function openWorld({ seed, maxTxnOps }) {
  // Draining the microtasks without a turn of the event loop is faster.
  const drain = () => new Promise((resolve) => queueMicrotask(() => process.nextTick(resolve)));
  const world = await World.open({ seed, members: 1, trace: false, drain });
  world.engine.maxTxnOps = maxTxnOps;
  return world;
}

/** @returns {import('./fleet.js').Environment} */
function environmentOf(world, { etcdMs }, { Conclave }) {
  const processes = new Map();
  let etcdFreeAt = 0;

  function transportOf(simulated) {
    const { transport } = simulated;
    const unary = transport.unary.bind(transport);
    transport.sent.push = () => 0; // The world would keep every request for `calls()`.
    transport.unary = async (endpoint, method, request, { signal, ...options }) => {
      if (etcdMs > 0) {
        etcdFreeAt = Math.max(etcdFreeAt, world.now()) + etcdMs * (1 + bytesOf(request) / bytesPerRequest);
        await world.sleep(simulated, etcdFreeAt - world.now());
      }
      // The world does not recognize the `Cancellation` class of a release.
      return await unary(endpoint, method, request, { ...options, signal: signal.signal ?? signal });
    };
    return transport;
  }

  return {
    async connect(_, roundTripMs) {
      const simulated = world.peer();
      const { name, runtime } = simulated;
      const options = { runtime, holder: name, process: { host: name, pid: processes.size + 1 } };
      const client = Conclave.over(transportOf(simulated), options);
      const oneWayMs = [0.4 * roundTripMs, 0.6 * roundTripMs];
      world.latency(simulated, { requestMs: oneWayMs, replyMs: oneWayMs });
      processes.set(client, simulated);
      return client;
    },
    now: () => world.now(),
    sleep: (client, ms) => world.sleep(processes.get(client), ms),
    advance: (ms) => world.advance(ms),
    run: (promise) => world.run(promise),
    crash: (client) => world.crash(processes.get(client)),
    stall(client) {
      world.stall(processes.get(client));
      return () => world.resume(processes.get(client));
    },
  };
}

/** Instruments the engine, and returns a function that reads the totals. */
function countCosts(engine) {
  const costs = { requests: 0, events: 0, watches: 0, kB: 0 };
  const execute = engine.execute.bind(engine);
  const watchStream = engine.watchStream.bind(engine);
  engine.execute = (method, request) => {
    costs.requests++;
    costs.kB += bytesOf(request) / 1_000;
    return execute(method, request);
  };
  engine.watchStream = (listener) =>
    watchStream({
      ended: (error) => listener.ended(error),
      message(message) {
        costs.events += message.events.length;
        costs.watches += Number(message.created);
        listener.message(message);
      },
    });
  return () => ({
    ...costs,
    cost: costs.requests + watchCost * costs.watches + eventCost * costs.events,
    walked: engine.keysWalked,
  });
}

/** Returns the size of all keys and values in a request, including the branches that do not run. */
function bytesOf(op) {
  const sizes =
    op.kind === 'txn'
      ? [...op.if, ...op.then, ...op.else].map(bytesOf)
      : [op.key, op.value, op.range?.key, op.range?.end].map((bytes) => bytes?.length ?? 0);
  return sizes.reduce((total, size) => total + size, 0);
}
