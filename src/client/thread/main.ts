/** The entry point of the keep-alive thread. */
import { subscribe } from 'node:diagnostics_channel';
import { parentPort, workerData } from 'node:worker_threads';
import { type ClockOffset, clockOffsetOf } from '../../base/clock-offset.js';
import type { DiagnosticEvents } from '../../base/diagnostics.js';
import { runtimeFrom, systemRuntime } from '../../base/runtime.js';
import { settledWithin } from '../../base/wait.js';
import { EtcdTransport } from '../../transport/etcd/transport.js';
import { Renewer } from '../../core/session/renewer.js';
import type { ToThread } from '../../core/session/thread-protocol.js';
import type { FromWorker, Secrets, ToWorker, WorkerData } from './worker-data.js';

/**
 * How long to wait for the main thread to read a secret. The timeout is short because a new stream may wait
 * twice, for the certificates and for the password, and must still get its first response before it times
 * out.
 */
const secretTimeoutMs = 50;

const { port, settings, clockOriginMs, options, functions, secrets } = workerData as WorkerData;
/** Requests to the main thread that have no response yet. */
const pendingReads = new Map<keyof Secrets, { received: Promise<void>; onReceived: () => void }>();
let onClock: (ms: number) => void = () => {};

function post(message: FromWorker): void {
  parentPort?.postMessage(message);
}

function requestSecret(name: keyof Secrets): Promise<void> {
  const { promise: received, resolve: onReceived }: PromiseWithResolvers<void> = Promise.withResolvers();
  pendingReads.set(name, { received, onReceived });
  post({ kind: 'read', name });
  return received;
}

/** Returns a fresh value if the main thread responds in time, and otherwise the last value that it read. */
async function read<Name extends keyof Secrets>(name: Name): Promise<Secrets[Name]> {
  await settledWithin(
    systemRuntime,
    pendingReads.get(name)?.received ?? requestSecret(name),
    secretTimeoutMs,
  );
  const secret = secrets[name];
  if (secret === undefined) throw new Error('the main thread has not provided a value yet');
  return secret;
}

function readMainClock(): Promise<number> {
  post({ kind: 'clock' });
  return new Promise((resolve) => {
    onClock = resolve;
  });
}

function start({ minMs, maxMs }: ClockOffset): void {
  // The lower bound, because a renewal that appears to be sent later than it was would outlast its lease.
  const runtime = runtimeFrom(clockOriginMs - minMs);
  const renewer = new Renewer({
    ...settings,
    runtime,
    maxClockLagMs: maxMs - minMs,
    send: (message) => port.postMessage(message),
    openTransport: () =>
      new EtcdTransport({
        ...options,
        ...(functions.includes('password') && { password: () => read('password') }),
        ...(functions.includes('tls') && { tls: () => read('tls') }),
        runtime,
      }),
  });
  port.on('message', (message: ToThread) => renewer.receive(message));
  post({ kind: 'ready' });
}

process.removeAllListeners('warning'); // the main thread has already warned about the same options
subscribe('conclave:retry', (event) => {
  const { what, attempt, error } = event as DiagnosticEvents['conclave:retry'];
  post({ kind: 'retry', what, attempt, error: String(error) });
});
parentPort?.on('message', (message: ToWorker) => {
  if (message.kind === 'clock') return onClock(message.ms);
  Object.assign(secrets, message.latest);
  for (const name of functions.filter((each) => each in message.latest)) {
    pendingReads.get(name)?.onReceived();
    pendingReads.delete(name);
  }
});
void clockOffsetOf(readMainClock).then(start);
