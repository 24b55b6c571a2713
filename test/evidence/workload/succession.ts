import { whenAborted } from '../../../src/base/cancellation.js';
import { type Election, isConclaveError, type Leadership } from '../../../src/index.js';
import { successionOf } from '../history/candidacies.js';
import { checkHolding } from '../history/invariants/holding.js';
import { checkUnexpectedErrors, checkReasons } from '../history/invariants/reasons.js';
import { checkLeftovers } from '../history/invariants/leftovers.js';
import { checkSuccession } from '../history/invariants/succession.js';
import { ticketPrefixOf } from '../history/check-lock.js';
import { election } from '../history/lock-kinds.js';
import { type Note, notesOf, type Violation } from '../history/record.js';
import { indexEvidence } from './check-wait-queues.js';
import { holdFacts, randomInt } from './locking.js';
import type { WorkloadContext, Evidence, Workload } from './workload.js';

const name = 'succession';

/**
 * Each client runs several candidates with priorities, through `campaign` and `lead`. They resign, transfer
 * their leadership, give up and close at any moment.
 */
// guarantees.md: one-leader
export const succession: Workload = {
  name,
  needsNoSession: true,
  weight: 5,
  latencyMs: 30,

  async runRound(context) {
    // The round ends only when a candidate with the lowest priority has led, so no priority starves it.
    const patient = runCandidate(context, { priority: 0, isPatient: true });
    const others = Array.from({ length: randomInt(context, 0, 2) }, async () => {
      await context.pause(context.random.between(0, 400));
      const options = { priority: randomInt(context, 0, 2), isPatient: withProbability(context, 0.7) };
      await runCandidate(context, options).catch((error: unknown) => {
        if (!isConclaveError(error)) throw error;
      });
    });
    await Promise.allSettled([patient, ...others]);
    await Promise.all([...others, patient]);
  },

  sometimes: [
    'lost',
    'signaled to stop',
    'ticket.requeued',
    'close: ok',
    'resign: ok',
    'transfer: ok',
    'transfer: AbortError',
    'transfer: HOLD_LOST',
    'transfer: NOT_FOUND',
    'transfer: WAIT_TIMEOUT',
    'transferred after a stop',
  ],

  check: (evidence) => [
    ...checkExclusion(evidence),
    ...checkSuccession(successionOf(evidence, name)),
    ...notesAbout('not signaled to stop', evidence).map(({ client, at }) => ({
      rule: 'overlap',
      what: `${client} at ${at}: the signal did not abort`,
    })),
  ],
};

/** Checks that there is one leader at a time, that errors are documented, and that no key remains. */
function checkExclusion(evidence: Evidence): Violation[] {
  const indexed = indexEvidence(evidence);
  const { namespace, operations, lifetimes, ttlMs } = indexed;
  const campaigns = operations.filter(({ call }) => call === 'campaign');
  return [
    ...checkHolding({ ...indexed, kind: election, ticketPrefix: ticketPrefixOf(election, namespace, name) }),
    ...checkUnexpectedErrors(operations),
    ...checkReasons(campaigns, lifetimes, { sessions: `${namespace}/session/`, ttlMs }),
    ...checkLeftovers(indexed),
  ];
}

function notesAbout(what: string, { entries }: Evidence): Note[] {
  return notesOf(entries).filter((note) => note.what === what);
}

interface Candidate {
  readonly context: WorkloadContext;
  readonly election: Election;
  readonly value: string;
  readonly priority: number;
  readonly stop: AbortController;
  /** Aborts the candidate's signal, or closes its Conclave. */
  readonly quit: () => Promise<void>;
}

/** The reason with which a candidate's signal aborts. */
const stopped = new Error('stop campaigning');

async function runCandidate(
  context: WorkloadContext,
  { priority, isPatient }: { readonly priority: number; readonly isPatient: boolean },
): Promise<void> {
  const { random, conclave } = context;
  const value = `${context.name}/${random.uint32()}`;
  const own = withProbability(context, 0.3) ? await conclave.withSession() : undefined;
  const stop = new AbortController();
  const forget = whenAborted(context.signal, () => stop.abort(stopped));
  const quit = async (): Promise<void> => {
    if (!own) {
      stop.abort(stopped);
      return;
    }
    const drainTimeoutMs = withProbability(context, 0.1) ? 0 : 60_000;
    await context.call('close', name, { value }, () => own.close({ drainTimeoutMs }));
  };
  const candidate = { context, election: (own ?? conclave).election(name), value, priority, stop, quit };
  const quitting = isPatient ? undefined : context.pause(random.between(0, 800)).then(quit);
  try {
    await (withProbability(context, 0.5) ? campaign(candidate) : lead(candidate));
  } catch (error) {
    if (error !== stopped) throw error;
  } finally {
    forget();
    await quitting;
    await own?.close();
  }
}

async function campaign(candidate: Candidate): Promise<void> {
  const { context, election, value, priority, stop } = candidate;
  const elect = (): Promise<Leadership> => election.campaign(value, { priority, signal: stop.signal });
  const leadership = context.claim(
    name,
    await context.call('campaign', name, { value, priority }, elect, holdFacts),
  );
  await briefly(context);
  if (withProbability(context, 0.6)) await transferOnceOrTwice(context, leadership);
  if (withProbability(context, 0.5)) await briefly(context);
  await resign(context, leadership);
}

/** Leads for one term, while code outside the callback may interfere. */
async function lead(candidate: Candidate): Promise<void> {
  const { context, election, value, priority, stop } = candidate;
  let onElected: (leadership?: Leadership) => void = () => {};
  const elected = new Promise<Leadership | undefined>((resolve) => (onElected = resolve));
  let leading: Promise<void> | undefined;
  const work = (leadership: Leadership): Promise<void> => {
    onElected(leadership);
    return (leading = actAsLeader(context, leadership).finally(() => stop.abort(stopped)));
  };
  const options = {
    value,
    priority,
    signal: stop.signal,
    drainTimeoutMs: withProbability(context, 0.2) ? 0 : 10_000,
  };
  const interfering = elected.then((leadership) => leadership && interfere(candidate, leadership));
  try {
    await context.call('lead', name, { value, priority }, () => election.lead(work, options));
  } finally {
    onElected();
    await Promise.all([leading, interfering]);
  }
}

/** The callback of `lead`. It keeps running for a while after it is signaled to stop. */
async function actAsLeader(context: WorkloadContext, leadership: Leadership): Promise<void> {
  context.claim(name, leadership);
  await context.call('acquire', name, {}, () => Promise.resolve(leadership), holdFacts);
  await briefly(context);
  if (withProbability(context, 0.6)) await transferOnceOrTwice(context, leadership);
  if (withProbability(context, 0.2) && (await resign(context, leadership))) expectStop(context, leadership);
  if (withProbability(context, 0.7)) await briefly(context);
  await context.call('end', name, holdFacts(leadership), () => Promise.resolve());
}

async function interfere({ context, quit }: Candidate, leadership: Leadership): Promise<void> {
  await context.pause(context.random.between(0, 100));
  const choice = context.random.next();
  if (choice < 0.35) await quit();
  else if (choice < 0.5) await resign(context, leadership);
  else if (choice < 0.6) await transfer(context, leadership);
}

function expectStop(context: WorkloadContext, { signal }: Leadership): void {
  if (!signal.aborted) context.note('not signaled to stop', name);
}

/** @returns whether the call resolved */
function resign(context: WorkloadContext, leadership: Leadership): Promise<boolean> {
  return resolves(context.call('resign', name, holdFacts(leadership), () => leadership.resign()));
}

async function transferOnceOrTwice(context: WorkloadContext, leadership: Leadership): Promise<void> {
  const first = transfer(context, leadership);
  const choice = context.random.next();
  if (choice < 0.1) await transfer(context, leadership);
  else if (choice < 0.2)
    await resolves(context.call('proclaim', name, {}, () => leadership.proclaim('news')));
  await first;
  if (choice > 0.8) await transfer(context, leadership);
}

async function transfer(context: WorkloadContext, leadership: Leadership): Promise<void> {
  // The leader's own Conclave may be closing.
  const list = (): Promise<readonly { key: string }[]> => context.conclave.election(name).candidates();
  const [, ...waiting] = await context.call('candidates', name, {}, list).catch(() => []);
  const target = waiting[randomInt(context, 0, waiting.length - 1)];
  if (!target || target.key === leadership.key) return;
  // The target may yield or leave in the meantime.
  if (withProbability(context, 0.3)) await briefly(context);
  const wasStopped = leadership.signal.aborted;
  const wait = randomWait(context);
  const input = { ...holdFacts(leadership), to: target.key };
  const call = context.call('transfer', name, input, () => leadership.transferTo(target.key, wait));
  if ((await resolves(call)) && wasStopped) context.note('transferred after a stop', name);
}

/** Chooses whether a transfer waits forever, times out or is aborted, often in the middle of its requests. */
function randomWait(context: WorkloadContext): {
  readonly signal?: AbortSignal;
  readonly timeoutMs?: number;
} {
  const ms = withProbability(context, 0.6) ? context.random.between(0, 60) : context.random.between(0, 500);
  const choice = context.random.next();
  if (choice < 0.5) return {};
  if (choice < 0.75) return { timeoutMs: Math.floor(ms) };
  const caller = new AbortController();
  void context.pause(ms).then(() => caller.abort());
  return { signal: caller.signal };
}

/** Returns whether a recorded call resolved. The checkers evaluate its error. */
function resolves(call: Promise<unknown>): Promise<boolean> {
  return call.then(
    () => true,
    () => false,
  );
}

function briefly(context: WorkloadContext): Promise<void> {
  return context.pause(context.random.between(0, 150));
}

function withProbability({ random }: WorkloadContext, share: number): boolean {
  return random.next() < share;
}
