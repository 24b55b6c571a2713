// A client process of a chaos run. It runs a workload until it receives `end`, is killed or is paused.
// client-process.ts starts it.
import { once, setMaxListeners } from 'node:events';
import { workloadNamed } from '../loads.js';
import { Clock } from './clock.js';
import { collectGarbage } from './memory.js';
import type { Trigger, ClientOptions, Command, Report } from './protocol.js';
import { HistoryFile } from './history-file.js';
import { Probes, pauseProcess } from './probes.js';
import { WorkloadClient } from './workload-client.js';

/**
 * The abort reason when the run stops its clients. Pending calls reject with it, and histories record it as
 * `stopped`.
 */
class Stopped extends Error {
  override readonly name = 'stopped';
}

const options = JSON.parse(process.argv[2] ?? '') as ClientOptions;
const workload = await workloadNamed(options.workload);
const sink = new HistoryFile(options.history);
const stopping = new AbortController();
setMaxListeners(0, stopping.signal);

const send = (report: Report): void => {
  if (process.connected) process.send?.(report);
};

const act = ({ act, probe }: Trigger): void => {
  if (act === 'report') return send({ report: 'passed', probe });
  const facts = { process: options.name };
  sink.write({ kind: 'note', at: sink.now(), client: options.name, what: act, on: probe, facts });
  if (act === 'kill') {
    process.kill(process.pid, 'SIGKILL');
    for (;;); // block until the signal takes effect
  }
  for (const client of clients) client.forgetLost();
  const pausedMs = pauseProcess();
  const resumed = { ...facts, pausedMs };
  sink.write({
    kind: 'note',
    at: sink.now(),
    client: options.name,
    what: 'resumed',
    on: probe,
    facts: resumed,
  });
  for (const client of clients) client.recordFirstCheck(pausedMs);
};

const probes = new Probes(act);
for (const trigger of options.triggers) probes.arm(trigger);

const clock = new Clock(options.clockRate);
const clients = Array.from({ length: options.clientsPerProcess }, (_, index) => {
  const onRound = (): void => send({ report: 'round', client: index });
  return new WorkloadClient({
    options,
    index,
    workload,
    sink,
    stopping: stopping.signal,
    runtime: clock.runtime(probes.pass),
    probe: probes.pass,
    onRound,
  });
});

const ending = new AbortController();

process.on('message', (command: Command) => {
  switch (command.command) {
    case 'arm':
      return probes.arm(command.trigger);
    case 'disarm':
      probes.disarm();
      return send({ report: 'disarmed' });
    case 'jump':
      return clock.jump(command.aheadMs);
    case 'collect':
      collectGarbage();
      return send({ report: 'collected' });
    case 'drain':
      return stopping.abort(new Stopped('the run ends'));
    case 'finish':
      void clients[0]?.finish().then(() => send({ report: 'finished' })); // a rejection crashes the process, which the run detects
      return;
    case 'end':
      return ending.abort();
  }
});
process.once('SIGTERM', () => {
  stopping.abort(new Stopped('the process is exiting'));
  ending.abort();
});
process.once('disconnect', () => {
  if (!ending.signal.aborted) process.exit(1); // the parent process is gone
});

send({ report: 'ready' });
await Promise.all(clients.map((client) => client.run()));
send({ report: 'drained' });
if (!ending.signal.aborted) await once(ending.signal, 'abort');
await Promise.all(clients.map((client) => client.close()));
send({ report: 'closed', timers: clock.timers });
// After this point, only a resource leaked by the library could keep the process alive.
process.disconnect!();
