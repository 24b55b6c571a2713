import type { Hold } from '../../../../src/index.js';
import { numberOf } from '../../history/facts.js';
import { checkCallers } from '../../history/invariants/callers.js';
import { notesOf, type Violation } from '../../history/record.js';
import { contextOf } from '../client-context.js';
import { holdFacts, randomInt } from '../locking.js';
import { randomTimeoutMs } from '../random-timeout.js';
import type { Evidence, Workload } from '../workload.js';
import { Application, applicationSettings } from './application.js';
import { callbackStarts, section } from './section.js';

const name = 'application';
/** A power of two, so that the sums of shares are exact. */
const limit = 4;
/** The minimum, so that the TTL of a run bounds the TTLs of all its sessions. */
const ttlMs = 2_000;

/** Applications run callbacks under several permits, some of them in a session with its own TTL. */
// guarantees.md: permit-limit
export const applicationPermits: Workload = {
  ...applicationSettings,
  name: 'app-permits',

  async runRound(context) {
    const hasOwnSession = context.random.next() < 0.5;
    const app = hasOwnSession
      ? await Application.withSession(context, { ttlMs })
      : Application.longLived(context);
    const task = (): Promise<unknown> => usePermits(app);
    await app.run(hasOwnSession ? [task, () => noteTtl(app)] : [task, task]);
  },

  sometimes: ['run: ok', 'tryRun: ok', 'section: ok', 'lost', 'granted'],
  check: (evidence) => [...checkCallers(evidence), ...checkTtls(evidence)],
};

function usePermits(app: Application): Promise<unknown> {
  const { context } = app;
  const semaphore = app.conclave.semaphore(name, { limit });
  const options = { permits: randomInt(context, 1, limit), signal: context.signal };
  const callback = async (hold: Hold): Promise<void> => {
    callbackStarts(app, hold);
    context.claim(name, hold);
    await section(app, hold, { share: options.permits / limit, isInCallback: true }, () =>
      app.pauseBriefly(),
    );
    await app.call('end', holdFacts(hold), async () => {});
  };
  const timeoutMs = randomTimeoutMs(context.random);
  return app.withProbability(0.6)
    ? app.call('run', {}, () => semaphore.run(callback, { ...options, timeoutMs }))
    : app.call('tryRun', {}, () => semaphore.tryRun(callback, options));
}

async function noteTtl(app: Application): Promise<void> {
  const session = contextOf(app.conclave).openSession;
  const lease = session && (await app.context.conclave.store.lease.timeToLive(session.leaseId));
  if (lease?.grantedTtlSeconds) app.note('granted', { ttlMs: 1_000 * lease.grantedTtlSeconds });
}

function checkTtls({ entries }: Evidence): Violation[] {
  return notesOf(entries)
    .filter(({ what, facts }) => what === 'granted' && facts['ttlMs'] !== ttlMs)
    .map(({ on, facts }) => ({
      rule: 'session-ttl',
      what: `session ${on} has a lease of ${numberOf(facts, 'ttlMs')} ms instead of ${ttlMs} ms`,
    }));
}
