// Gives each program its library, connected to a queue of its own, and closes whatever the program opens.
// `idle()` waits until no job is ready, delayed or running. `crash()` starts a worker that dies in its first job.
// `disconnected()` returns a `queue` that has lost its connection, and cannot reconnect until `restore()`.
import { spawn } from 'node:child_process';
import { randomUUID } from 'node:crypto';
import { once } from 'node:events';
import { createRequire } from 'node:module';
import { join } from 'node:path';
import { connect } from '../../src/index.js';
import { root } from '../project/program.js';
import { Proxy } from '../support/rig/proxy.js';
import { sleep, until } from './steps.js';

const die = "() => process.kill(process.pid, 'SIGKILL')";
const json = JSON.stringify;

export async function observe(library, idiom, { packages, redisPort, endpoints }) {
  const require = createRequire(join(packages, 'package.json'));
  const redis = { require, packages, connection: { host: '127.0.0.1', port: redisPort } };
  const [before, after] = await Promise.all([
    (library === 'Bull' ? onBull : onBullmq)(idiom.before, redis),
    onConclave(idiom.after, endpoints),
  ]);
  return { before, after };
}

async function onBullmq(program, { require, packages, connection }) {
  const bullmq = require('bullmq');
  const name = randomUUID();
  const queue = new bullmq.Queue(name, { connection });
  const queueEvents = new bullmq.QueueEvents(name, { connection, lastEventId: '0' });
  const flowProducer = new bullmq.FlowProducer({ connection });
  const workers = [];
  class Worker extends bullmq.Worker {
    constructor(queueName, handler, options) {
      super(queueName, handler, { ...options, connection });
      workers.push(this);
    }
  }
  const idle = () =>
    until(async () => (await queue.getJobCountByTypes('waiting', 'prioritized', 'delayed', 'active')) === 0);
  const crash = (options) =>
    runUntilKilled(
      packages,
      `new (require('bullmq').Worker)('${name}', ${die}, ${json({ ...options, connection })})`,
    );
  const clients = [queue, queueEvents, flowProducer];
  const proxy = await Proxy.start(`redis://${connection.host}:${connection.port}`);
  const disconnected = async () => {
    const proxied = new bullmq.Queue(name, {
      connection: { ...connection, port: Number(new URL(proxy.endpoint).port) },
    });
    clients.push(proxied.on('error', () => {}));
    await proxied.waitUntilReady();
    return disconnect(proxied, proxy);
  };
  try {
    await Promise.all(clients.map((client) => client.waitUntilReady()));
    return await program({
      ...bullmq,
      Worker,
      name,
      queue,
      queueEvents,
      flowProducer,
      idle,
      crash,
      disconnected,
    });
  } finally {
    await Promise.all([...workers, ...clients].map((each) => each.close()));
    await proxy[Symbol.asyncDispose]();
  }
}

async function onBull(program, { require, connection }) {
  const Bull = require('bull');
  const queue = new Bull(randomUUID(), { redis: connection });
  const idle = () =>
    until(async () => (await queue.getJobCountByTypes('waiting', 'delayed', 'active')) === 0);
  try {
    return await program({ queue, idle });
  } finally {
    await queue.close();
  }
}

async function onConclave(program, endpoints) {
  const conclave = await connect({ endpoints });
  const name = randomUUID();
  const queue = conclave.queue(name);
  const idle = () =>
    until(async () => {
      const { ready, delayed, running } = await queue.inspect();
      return ready + delayed + running.length === 0;
    });
  const crash = (connectOptions, queueOptions) =>
    runUntilKilled(
      root,
      `require('conclave').connect(${json({ ...connectOptions, endpoints })})
        .then((conclave) => conclave.queue('${name}', ${json(queueOptions)}).work(${die}))`,
    );
  const proxy = await Proxy.start(endpoints[0]);
  let proxied;
  const disconnected = async (options) => {
    proxied = await connect({ ...options, endpoints: proxy.endpoint });
    return disconnect(proxied.queue(name), proxy);
  };
  try {
    return await program({ conclave, name, queue, idle, crash, disconnected });
  } finally {
    await Promise.all([conclave.close(), proxied?.close()]);
    await proxy[Symbol.asyncDispose]();
  }
}

async function disconnect(queue, proxy) {
  await proxy.set('refuse');
  await sleep(200); // lets the client see the reset
  return { queue, restore: () => proxy.set('pass') };
}

async function runUntilKilled(cwd, source) {
  const worker = spawn(process.execPath, ['-e', source], { cwd, stdio: 'inherit', timeout: 30_000 });
  const [status, signal] = await once(worker, 'exit');
  if (signal !== 'SIGKILL') throw new Error(`the worker exited with ${signal ?? status} before it got a job`);
}
