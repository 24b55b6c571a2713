import { type Command, command } from '../command.js';
import { exitStatus } from '../failure.js';
import type { ValueOption } from '../args/option.js';
import { parseCount, parseDuration } from '../args/option-values.js';
import { warnIfUnknown } from '../hints/unknown-resource.js';
import { escapeControls } from '../io/printing.js';
import { progressBar, StatusLine } from '../io/status-line.js';

const timeout: ValueOption<number> = {
  value: 'DURATION',
  description: 'maximum time to wait (default: no limit)',
  parse: parseDuration,
};
const count = {
  value: 'N',
  description: 'number of arrivals that open the latch; must be the same in every client',
  parse: parseCount,
  isRequired: true,
} as const;
const gatePathOption = {
  value: 'KEY',
  description: 'use a raw etcd key instead of NAME, as recipes.Barrier does in Go',
} as const;

/** A conflict means that other clients specified a different count, or the same party id. */
const failures = { CONFLICT: exitStatus.usage };

const meet = command({
  name: 'barrier meet',
  description: `Wait until N processes reach a barrier.

All N processes then continue, and the barrier resets for the next round. On a terminal, a progress bar shows how many
have arrived. Pass --id if a process may be restarted, so that it is counted only once. A process that is replaced
while it is still waiting exits with status 64.`,
  examples: ['conclave barrier meet build --parties 3 --timeout 10m'],
  operands: ['NAME'],
  options: {
    parties: { ...count, description: 'number of processes to wait for; must be the same in every client' },
    id: { value: 'ID', description: 'replace a waiting process with this ID (default: count every process)' },
    timeout,
  },
  statuses: { 75: 'timed out, or another process died while waiting' },
  holdsLease: true,
  failures,
  async run(conclave, { operands: [name], options }, { print, signals }) {
    const { parties, id, timeout: timeoutMs = Infinity } = options;
    const barrier = conclave.cyclicBarrier(name, { parties });
    const signal = signals.interruption();
    const { round, index } = await withProgress(name, parties, barrier, () =>
      barrier.wait({ id, signal, timeoutMs }),
    );
    print({ name, round: String(round), index }, `round  ${round}`, `index  ${index}`);
  },
});

const arrive = command({
  name: 'barrier arrive',
  description: 'Record an arrival at a latch without waiting.',
  examples: ['conclave barrier arrive migrated --count 3 --id "$(hostname)"'],
  operands: ['NAME'],
  options: {
    count,
    id: {
      value: 'ID',
      description: 'count repeated arrivals with this ID only once (default: count every arrival)',
    },
  },
  failures,
  async run(conclave, { operands: [name], options }, { print }) {
    const latch = conclave.latch(name, { count: options.count });
    const isCounted = await latch.arrive(options.id);
    const remaining = await latch.remaining();
    print(
      { name, isCounted, remaining },
      `${isCounted ? 'counted' : 'already counted'}, ${remaining} remaining`,
    );
  },
});

const awaitLatch = command({
  name: 'barrier await',
  description: `Wait until a latch has N arrivals.

On a terminal, a progress bar shows the number of arrivals. The latch stays open until it is reset.`,
  examples: ['conclave barrier await migrated --count 3 && ./deploy.sh'],
  operands: ['NAME'],
  options: { count, timeout },
  statuses: { 75: 'timed out before the latch opened' },
  failures,
  async run(conclave, { operands: [name], options }, { signals }) {
    const latch = conclave.latch(name, { count: options.count });
    const wait = { signal: signals.interruption(), timeoutMs: options.timeout ?? Infinity };
    await withProgress(name, options.count, latch, () => latch.wait(wait));
  },
});

const reset = command({
  name: 'barrier reset',
  description: 'Reset a latch to zero arrivals.',
  examples: ['conclave barrier reset migrated --count 3'],
  operands: ['NAME'],
  options: { count },
  failures,
  async run(conclave, { operands: [name], options }) {
    await warnIfUnknown(conclave, { kind: 'latch', place: name });
    await conclave.latch(name, options).reset();
  },
});

const close = command({
  name: 'barrier close',
  description: `Close a gate.

While the gate is closed, "conclave barrier wait" blocks.`,
  examples: ['conclave barrier close maintenance'],
  operands: ['NAME'],
  options: { path: gatePathOption },
  statuses: { 75: 'the gate is already closed' },
  failures: { ALREADY_EXISTS: exitStatus.notAcquired },
  run: (conclave, { operands: [place] }) => conclave.gate(place).close(),
});

const open = command({
  name: 'barrier open',
  description: 'Open a gate.',
  examples: ['conclave barrier open maintenance'],
  operands: ['NAME'],
  options: { path: gatePathOption },
  async run(conclave, { operands: [place] }) {
    await warnIfUnknown(conclave, { kind: 'gate', place });
    await conclave.gate(place).open();
  },
});

const wait = command({
  name: 'barrier wait',
  description: 'Wait until a gate is open.',
  examples: ['conclave barrier wait maintenance --timeout 1h && ./deploy.sh'],
  operands: ['NAME'],
  options: { timeout, path: gatePathOption },
  statuses: { 75: 'timed out before the gate opened' },
  run: (conclave, { operands: [place], options: { timeout: timeoutMs = Infinity } }, { signals }) =>
    conclave.gate(place).wait({ signal: signals.interruption(), timeoutMs }),
});

export const barrierCommands: readonly Command[] = [meet, arrive, awaitLatch, reset, close, open, wait];

interface Observable {
  observe(options: { readonly signal: AbortSignal }): AsyncIterable<{ readonly arrived: number }>;
}

/** Shows the number of arrivals on a terminal while `work` waits for the remaining participants. */
async function withProgress<T>(
  name: string,
  total: number,
  barrier: Observable,
  work: () => Promise<T>,
): Promise<T> {
  if (!process.stderr.isTTY) return work();
  using status = new StatusLine();
  const stop = new AbortController();
  const showing = (async () => {
    for await (const { arrived } of barrier.observe({ signal: stop.signal }))
      status.show(`${escapeControls(name)} ${progressBar(arrived, total, 'arrived')}`);
  })().catch(() => {}); // the progress bar is only cosmetic
  try {
    return await work();
  } finally {
    stop.abort();
    await showing;
  }
}
