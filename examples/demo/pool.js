// Two ways to run the workers: as child processes on etcd, or as clients of the in-memory engine in this process.
import { fork } from 'node:child_process';
import { once } from 'node:events';
import { connect } from 'conclave';
import { Worker } from './worker.js';

/** Runs each worker in a child process, which can be killed, paused and resumed with signals. */
export class ProcessPool {
  #workers = new Map();
  labels = {
    kill: 'KILLED (SIGKILL)',
    pause: 'PAUSED (SIGSTOP) just before writing',
    resume: 'RESUMED (SIGCONT), unaware that it lost the lock',
  };

  constructor(endpoint, sessionTtlMs) {
    this.endpoint = endpoint;
    this.sessionTtlMs = sessionTtlMs;
  }

  start(name, { isFirst, onEvent }) {
    const script = new URL('worker-process.js', import.meta.url);
    const args = [name, this.endpoint, String(this.sessionTtlMs), isFirst ? 'first' : 'later'];
    const child = fork(script, args);
    child.on('message', onEvent);
    const finished = once(child, 'exit').then(([status, signal]) => {
      if (status !== 0) throw new Error(`${name} exited with ${signal ?? `status ${status}`}`);
    });
    finished.catch(() => {}); // Awaited in stop().
    this.#workers.set(name, { child, finished });
  }

  send(name, command) {
    this.#workers.get(name).child.send(command);
  }

  async kill(name) {
    const { child } = this.#workers.get(name);
    this.#workers.delete(name);
    child.kill('SIGKILL');
  }

  async pause(name) {
    this.#workers.get(name).child.kill('SIGSTOP');
  }

  async resume(name) {
    this.#workers.get(name).child.kill('SIGCONT');
    this.send(name, 'unfreeze');
  }

  async stop() {
    for (const name of this.#workers.keys()) this.send(name, 'stop');
    await Promise.all([...this.#workers.values()].map(({ finished }) => finished));
  }

  /** Kills all workers when the demo exits for any reason. SIGKILL also terminates a paused process. */
  killAll() {
    for (const { child } of this.#workers.values()) child.kill('SIGKILL');
  }
}

/**
 * Runs each worker as a client of one in-memory engine. A client cannot be killed or paused separately from its process,
 * so both faults are simulated: the worker stops in the middle of its work, and the pool revokes its lease. That has the
 * same effect as lease expiry in etcd, without the wait for the TTL.
 */
export class ClientPool {
  #workers = new Map();
  #clients = [];
  labels = {
    kill: 'KILLED (simulated)',
    pause: 'PAUSED (simulated) just before writing',
    resume: 'RESUMED, unaware that it lost the lock',
  };

  constructor(endpoint, store, sessionTtlMs) {
    this.endpoint = endpoint;
    this.store = store;
    this.sessionTtlMs = sessionTtlMs;
  }

  async start(name, { isFirst, onEvent }) {
    const { endpoint, sessionTtlMs } = this;
    const conclave = await connect({ endpoints: [endpoint], sessionTtlMs, holder: name });
    const entry = { key: undefined }; // The key of the worker's latest hold, used to look up its lease.
    const emit = (event) => {
      entry.key = event.key ?? entry.key;
      onEvent(event);
    };
    entry.worker = new Worker(conclave, { name, emit });
    entry.finished = entry.worker.run({ isFirst });
    entry.finished.catch(() => {}); // Awaited in stop().
    this.#clients.push(conclave);
    this.#workers.set(name, entry);
  }

  send(name, command) {
    this.#workers.get(name).worker.handle(command);
  }

  async kill(name) {
    await this.pause(name);
    this.send(name, 'stop'); // A killed worker must not campaign again.
    this.#workers.delete(name);
  }

  async pause(name) {
    const { kvs } = await this.store.get(this.#workers.get(name).key);
    await this.store.lease.revoke(kvs[0].lease);
  }

  async resume(name) {
    this.send(name, 'unfreeze');
  }

  async stop() {
    for (const name of this.#workers.keys()) this.send(name, 'stop');
    await Promise.all([...this.#workers.values()].map(({ finished }) => finished));
    await Promise.all(this.#clients.map((conclave) => conclave.close()));
  }

  killAll() {}
}
