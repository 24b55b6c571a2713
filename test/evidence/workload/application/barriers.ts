import type { ArrivalOptions, BarrierEntry, WaitOptions } from '../../../../src/index.js';
import { contextOf } from '../client-context.js';
import { checkCallers } from '../../history/invariants/callers.js';
import { randomTimeoutMs } from '../random-timeout.js';
import type { Workload } from '../workload.js';
import { Application, applicationSettings } from './application.js';
import { work } from './locks.js';

const name = 'application';
const parties = 3;

/** Applications whose tasks arrive at a barrier again after every error. */
// guarantees.md: barrier-agreement
export const applicationBarriers: readonly Workload[] = [
  workloadOf('app-barrier', (app, wait) => app.conclave.cyclicBarrier(name, { parties }).wait(wait)),
  workloadOf('app-double-barrier', enterAndLeave),
  {
    ...workloadOf('app-party-id-barrier', (app, wait) =>
      app.conclave.cyclicBarrier(name, { parties }).wait({ ...wait, id: partyIdOf(app) }),
    ),
    weight: 8,
  },
];

// guarantees.md: barrier-party-id
export const partyIdDoubleBarrier: Workload = {
  ...workloadOf('app-party-id-double-barrier', (app, wait) =>
    enterAndLeave(app, { ...wait, id: partyIdOf(app) }),
  ),
  weight: 8,
};

function workloadOf(
  workload: string,
  arrive: (app: Application, wait: WaitOptions) => Promise<unknown>,
): Workload {
  return {
    ...applicationSettings,
    name: workload,
    clients: parties,
    async runRound(context) {
      const { random, signal } = context;
      // The other parties time out and retry while one is late.
      if (random.next() < 0.3) await context.pause(random.between(0, 2_000));
      const app =
        random.next() < 0.8 ? Application.longLived(context) : await Application.withSession(context);
      const taskOf = (caller: number) => () =>
        app.call('arrive', { caller, parties }, () =>
          arrive(app, { signal, timeoutMs: randomTimeoutMs(random) }),
        );
      await app.run((app.withProbability(0.15) ? [0, 1] : [0]).map(taskOf));
    },
    sometimes: ['retry', 'arrive: ok', 'arrive: WAIT_TIMEOUT', 'arrive: SESSION_LOST', 'arrive: CLOSED'],
    check: checkCallers,
  };
}

/** Records and returns an id that a process shares with the process that replaces it after a crash. */
function partyIdOf(app: Application): string {
  const [id = ''] = app.context.name.split('.');
  app.note('party id', { id });
  return id;
}

async function enterAndLeave(app: Application, arrival: ArrivalOptions): Promise<void> {
  const { signal, timeoutMs } = arrival;
  const barrier = app.conclave.doubleBarrier(name, { parties });
  const callback = ({ key }: BarrierEntry): Promise<void> => {
    const session = contextOf(app.conclave).openSession;
    app.note('callback', { key, isOverdue: !session, openLease: session?.leaseId.toString(16) });
    return work(app, undefined, { depth: 0, isInCallback: true });
  };
  if (app.withProbability(0.6)) return barrier.run(callback, arrival);
  const entry = await barrier.enter(arrival);
  await work(app, undefined, { depth: 0, isInCallback: false }).finally(() =>
    entry.leave({ signal, timeoutMs }),
  );
}
