import { whenAborted } from '../../../src/base/when-aborted.js';
import { Conclave, type Election, isConclaveError, type Leadership } from '../../../src/index.js';
import { successionOf } from '../history/candidacies.js';
import { judgeHolding } from '../history/invariants/holding.js';
import { judgeErrors, judgeReasons } from '../history/invariants/reasons.js';
import { judgeRemains } from '../history/invariants/remains.js';
import { judgeResolvedTransfers, judgeSuccession } from '../history/invariants/succession.js';
import { lineOf } from '../history/judge-lock.js';
import { election } from '../history/lock-kinds.js';
import { type Note, notesOf, type Violation } from '../history/record.js';
import { caseOf } from './judge-lines.js';
import type { Library } from './library.js';
import { told, whole } from './locking.js';
import type { Desk, Evidence, Workload } from './workload.js';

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

  async turn(desk) {
    if (!(desk.conclave instanceof Conclave)) desk.note('runs a release', name);
    // The round ends only when a candidate with the lowest priority has led, so no priority starves it.
    const patient = runCandidate(desk, { priority: 0, isPatient: true });
    const others = Array.from({ length: whole(desk, 0, 2) }, async () => {
      await desk.pause(desk.random.between(0, 400));
      const wish = { priority: whole(desk, 0, 2), isPatient: chance(desk, 0.7) };
      await runCandidate(desk, wish).catch((error: unknown) => {
        if (!isConclaveError(error)) throw error;
      });
    });
    await Promise.allSettled([patient, ...others]);
    await Promise.all([...others, patient]);
  },

  sometimes: [
    'lost',
    'told to stop',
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

  judge: (evidence) => [
    ...judgeExclusion(evidence),
    ...judgeSuccession(successionOf(evidence, name)),
    ...notesAbout('not told to stop', evidence).map(({ client, at }) => ({
      rule: 'overlap',
      what: `${client} at ${at}: the signal did not abort`,
    })),
  ],
};

/**
 * Returns the workload for clients that run these versions of the library, in turn. With several versions, it
 * checks only what a rolling deploy guarantees: one leader at a time, progress, and that a transfer that
 * resolved in the current version went to its target. The exception is a target that runs a release and
 * yields, because it does so even after it has been confirmed.
 */
export function successionAmong(libraries: readonly Library[]): Workload {
  if (libraries.length === 1) return { ...succession, libraries };
  const judge = (evidence: Evidence): Violation[] => {
    const all = successionOf(evidence, name);
    const released = new Set(notesAbout('runs a release', evidence).map(({ client }) => client));
    const transfers = all.transfers.filter(({ client, to, invokedAt }) => {
      const hasYielded = to.tickets.some(({ createdAt }) => createdAt > invokedAt);
      return !released.has(client) && !(released.has(to.client) && hasYielded);
    });
    return [...judgeExclusion(evidence), ...judgeResolvedTransfers({ ...all, transfers })];
  };
  return { ...succession, libraries, judge };
}

/** Checks that there is one leader at a time, that errors are documented, and that no key remains. */
function judgeExclusion(evidence: Evidence): Violation[] {
  const read = caseOf(evidence);
  const { namespace, operations, lives, ttlMs } = read;
  const campaigns = operations.filter(({ call }) => call === 'campaign');
  return [
    ...judgeHolding({ ...read, kind: election, line: lineOf(election, namespace, name) }),
    ...judgeErrors(operations),
    ...judgeReasons(campaigns, lives, { sessions: `${namespace}/session/`, ttlMs }),
    ...judgeRemains(read),
  ];
}

function notesAbout(what: string, { entries }: Evidence): Note[] {
  return notesOf(entries).filter((note) => note.what === what);
}

interface Candidate {
  readonly desk: Desk;
  readonly place: Election;
  readonly value: string;
  readonly priority: number;
  readonly stop: AbortController;
  /** Aborts the candidate's signal, or closes its Conclave. */
  readonly quit: () => Promise<void>;
}

/** The reason with which a candidate's signal aborts. */
const stopped = new Error('stop campaigning');

async function runCandidate(
  desk: Desk,
  { priority, isPatient }: { readonly priority: number; readonly isPatient: boolean },
): Promise<void> {
  const { random, conclave } = desk;
  const value = `${desk.name}/${random.uint32()}`;
  const own = chance(desk, 0.3) ? await conclave.withSession() : undefined;
  const stop = new AbortController();
  const forget = whenAborted(desk.signal, () => stop.abort(stopped));
  const quit = async (): Promise<void> => {
    if (!own) {
      stop.abort(stopped);
      return;
    }
    const drainTimeoutMs = chance(desk, 0.1) ? 0 : 60_000;
    await desk.call('close', name, { value }, () => own.close({ drainTimeoutMs }));
  };
  const candidate = { desk, place: (own ?? conclave).election(name), value, priority, stop, quit };
  const quitting = isPatient ? undefined : desk.pause(random.between(0, 800)).then(quit);
  try {
    await (chance(desk, 0.5) ? campaign(candidate) : lead(candidate));
  } catch (error) {
    if (error !== stopped) throw error;
  } finally {
    forget();
    await quitting;
    await own?.close();
  }
}

async function campaign(candidate: Candidate): Promise<void> {
  const { desk, place, value, priority, stop } = candidate;
  const elect = (): Promise<Leadership> => place.campaign(value, { priority, signal: stop.signal });
  const leadership = desk.claim(name, await desk.call('campaign', name, { value, priority }, elect, told));
  await briefly(desk);
  if (chance(desk, 0.6)) await transferOnceOrTwice(desk, leadership);
  if (chance(desk, 0.5)) await briefly(desk);
  await resign(desk, leadership);
}

/** Leads for one term, while code outside the callback may interfere. */
async function lead(candidate: Candidate): Promise<void> {
  const { desk, place, value, priority, stop } = candidate;
  let onElected: (leadership?: Leadership) => void = () => {};
  const elected = new Promise<Leadership | undefined>((resolve) => (onElected = resolve));
  let governing: Promise<void> | undefined;
  const work = (leadership: Leadership): Promise<void> => {
    onElected(leadership);
    return (governing = govern(desk, leadership).finally(() => stop.abort(stopped)));
  };
  const options = { value, priority, signal: stop.signal, drainTimeoutMs: chance(desk, 0.2) ? 0 : 10_000 };
  const interfering = elected.then((leadership) => leadership && interfere(candidate, leadership));
  try {
    await desk.call('lead', name, { value, priority }, () => place.lead(work, options));
  } finally {
    onElected();
    await Promise.all([governing, interfering]);
  }
}

/** The callback of `lead`. It keeps running for a while after it is told to stop. */
async function govern(desk: Desk, leadership: Leadership): Promise<void> {
  desk.claim(name, leadership);
  await desk.call('acquire', name, {}, () => Promise.resolve(leadership), told);
  await briefly(desk);
  if (chance(desk, 0.6)) await transferOnceOrTwice(desk, leadership);
  if (chance(desk, 0.2) && (await resign(desk, leadership))) expectStop(desk, leadership);
  if (chance(desk, 0.7)) await briefly(desk);
  await desk.call('end', name, told(leadership), () => Promise.resolve());
}

async function interfere({ desk, quit }: Candidate, leadership: Leadership): Promise<void> {
  await desk.pause(desk.random.between(0, 100));
  const choice = desk.random.next();
  if (choice < 0.35) await quit();
  else if (choice < 0.5) await resign(desk, leadership);
  else if (choice < 0.6) await transfer(desk, leadership);
}

function expectStop(desk: Desk, { signal }: Leadership): void {
  if (!signal.aborted) desk.note('not told to stop', name);
}

/** @returns whether the call resolved */
function resign(desk: Desk, leadership: Leadership): Promise<boolean> {
  return resolves(desk.call('resign', name, told(leadership), () => leadership.resign()));
}

async function transferOnceOrTwice(desk: Desk, leadership: Leadership): Promise<void> {
  const first = transfer(desk, leadership);
  const choice = desk.random.next();
  if (choice < 0.1) await transfer(desk, leadership);
  else if (choice < 0.2) await resolves(desk.call('proclaim', name, {}, () => leadership.proclaim('news')));
  await first;
  if (choice > 0.8) await transfer(desk, leadership);
}

async function transfer(desk: Desk, leadership: Leadership): Promise<void> {
  // The leader's own Conclave may be closing.
  const list = (): Promise<readonly { key: string }[]> => desk.conclave.election(name).candidates();
  const [, ...waiting] = await desk.call('candidates', name, {}, list).catch(() => []);
  const target = waiting[whole(desk, 0, waiting.length - 1)];
  if (!target || target.key === leadership.key) return;
  // The target may yield or leave in the meantime.
  if (chance(desk, 0.3)) await briefly(desk);
  const wasStopped = leadership.signal.aborted;
  const wait = patienceOf(desk);
  const input = { ...told(leadership), to: target.key };
  const call = desk.call('transfer', name, input, () => leadership.transferTo(target.key, wait));
  if ((await resolves(call)) && wasStopped) desk.note('transferred after a stop', name);
}

/** Chooses whether a transfer waits forever, times out or is aborted, often in the middle of its requests. */
function patienceOf(desk: Desk): { readonly signal?: AbortSignal; readonly timeoutMs?: number } {
  const ms = chance(desk, 0.6) ? desk.random.between(0, 60) : desk.random.between(0, 500);
  const choice = desk.random.next();
  if (choice < 0.5) return {};
  if (choice < 0.75) return { timeoutMs: Math.floor(ms) };
  const caller = new AbortController();
  void desk.pause(ms).then(() => caller.abort());
  return { signal: caller.signal };
}

/** Returns whether a recorded call resolved. The checkers evaluate its error. */
function resolves(call: Promise<unknown>): Promise<boolean> {
  return call.then(
    () => true,
    () => false,
  );
}

function briefly(desk: Desk): Promise<void> {
  return desk.pause(desk.random.between(0, 150));
}

function chance({ random }: Desk, share: number): boolean {
  return random.next() < share;
}
