import { type Command, command } from '../command.js';
import { exitStatus } from '../failure.js';
import type { ValueOption } from '../args/option.js';
import { parseCount, parseTimeout } from '../args/option-values.js';
import { escapeControls } from '../io/printing.js';
import { progressBar, StatusLine } from '../io/status-line.js';

const timeout: ValueOption<number> = {
  value: 'DURATION',
  description: 'how long to wait; by default as long as it takes',
  parse: parseTimeout,
};
const count = {
  value: 'N',
  description: 'how many have to arrive; the same in every program',
  parse: parseCount,
  isRequired: true,
} as const;
const pathOfGate = {
  value: 'KEY',
  description: 'instead of NAME: a raw etcd key, as for recipes.Barrier in Go',
} as const;

/** A conflict means that other clients specified a different count. */
const failures = { CONFLICT: exitStatus.usage };

const meet = command({
  name: 'barrier meet',
  description: `Wait until N programs have come.

All of them go on then, and the next N can meet. On a terminal, a bar shows how many have come.`,
  examples: ['conclave barrier meet build --parties 3 --timeout 10m'],
  operands: ['NAME'],
  options: {
    parties: { ...count, description: 'how many have to come; the same in every program' },
    timeout,
  },
  statuses: { 75: 'not all came in time, or one of them died while it waited' },
  failures,
  async run(conclave, { operands: [name], options }, { print, signals }) {
    const { parties, timeout: timeoutMs = Infinity } = options;
    const barrier = conclave.cyclicBarrier(name, { parties });
    const signal = signals.interruption();
    const { round, index } = await withProgress(name, parties, barrier, () =>
      barrier.wait({ signal, timeoutMs }),
    );
    print({ name, round: String(round), index }, `round  ${round}`, `index  ${index}`);
  },
});

const arrive = command({
  name: 'barrier arrive',
  description: 'Arrive at a latch, without waiting.',
  examples: ['conclave barrier arrive migrated --count 3 --id "$(hostname)"'],
  operands: ['NAME'],
  options: {
    count,
    id: { value: 'ID', description: 'counts once, however often it arrives; without it each arrival counts' },
  },
  failures,
  async run(conclave, { operands: [name], options }, { print }) {
    const latch = conclave.latch(name, { count: options.count });
    const isCounted = await latch.arrive(options.id);
    const remaining = await latch.remaining();
    print(
      { name, isCounted, remaining },
      `${isCounted ? 'counted' : 'counted before'}, ${remaining} to come`,
    );
  },
});

const awaitLatch = command({
  name: 'barrier await',
  description: `Wait until N programs have arrived at a latch.

On a terminal, a bar shows how many have. The latch stays open until somebody resets it.`,
  examples: ['conclave barrier await migrated --count 3 && ./deploy.sh'],
  operands: ['NAME'],
  options: { count, timeout },
  statuses: { 75: 'not all arrived in time' },
  failures,
  async run(conclave, { operands: [name], options }, { signals }) {
    const latch = conclave.latch(name, { count: options.count });
    const wait = { signal: signals.interruption(), timeoutMs: options.timeout ?? Infinity };
    await withProgress(name, options.count, latch, () => latch.wait(wait));
  },
});

const reset = command({
  name: 'barrier reset',
  description: 'Begin a latch anew, as if nobody had arrived.',
  examples: ['conclave barrier reset migrated --count 3'],
  operands: ['NAME'],
  options: { count },
  failures,
  run: (conclave, { operands: [name], options }) => conclave.latch(name, options).reset(),
});

const close = command({
  name: 'barrier close',
  description: `Close a gate.

Those who call conclave barrier wait then wait until it is open.`,
  examples: ['conclave barrier close maintenance'],
  operands: ['NAME'],
  options: { path: pathOfGate },
  statuses: { 75: 'it is closed already' },
  failures: { ALREADY_EXISTS: exitStatus.notAcquired },
  run: (conclave, { operands: [place] }) => conclave.gate(place).close(),
});

const open = command({
  name: 'barrier open',
  description: 'Open a gate.',
  examples: ['conclave barrier open maintenance'],
  operands: ['NAME'],
  options: { path: pathOfGate },
  run: (conclave, { operands: [place] }) => conclave.gate(place).open(),
});

const wait = command({
  name: 'barrier wait',
  description: 'Wait while a gate is closed.',
  examples: ['conclave barrier wait maintenance --timeout 1h && ./deploy.sh'],
  operands: ['NAME'],
  options: { timeout, path: pathOfGate },
  statuses: { 75: 'still closed when the time had passed' },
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
  const over = new AbortController();
  const showing = (async () => {
    for await (const { arrived } of barrier.observe({ signal: over.signal }))
      status.show(`${escapeControls(name)} ${progressBar(arrived, total, 'have come')}`);
  })().catch(() => {}); // the progress bar is only cosmetic
  try {
    return await work();
  } finally {
    over.abort();
    await showing;
  }
}
