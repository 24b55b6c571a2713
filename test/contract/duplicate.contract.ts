import { describe, expect, it } from 'vitest';
import { isConclaveError } from '../../src/base/errors.js';
import { TransportError } from '../../src/store/transport.js';
import { isFullSize } from '../support/full-size.js';
import { type Backend, type Client, Fixture } from './fixture.js';
import { Participants } from './participants.js';
import { forQueueFormat } from './queue-formats.js';
import { itEach, type Row } from './row.js';
import { rows } from './rows.js';
import type { WriteFault } from './tap.js';
import { type Write, writes } from './writes.js';

const noLeader = new TransportError('unavailable', 'etcdserver: no leader');
const timedOut = new TransportError('unavailable', 'etcdserver: request timed out');

/** These calls report a lost session as a lost hold, if the watch delivers it before etcd's response. */
const reportsLostHold = /^(Hold.*: release|ReadHold.*|Leadership.*|.*: (acquire|tryAcquire|step|progress))$/;

interface Scenario {
  /** What happens after etcd has applied the first request. */
  readonly between?: 'rival' | 'session loss';
  /** The response to the duplicate. @default the response of etcd */
  readonly error?: TransportError;
}

const scenarios: Record<string, Scenario> = {
  alone: {},
  'with another client in between': { between: 'rival' },
  'with a session loss in between': { between: 'session loss' },
  'without a leader': { error: noLeader },
  ...(isFullSize && { 'with a timeout': { error: timedOut } }),
};

interface Observed {
  readonly writeCount: number;
  readonly outcome: { readonly result?: unknown; readonly code?: string };
  readonly effects: unknown;
}

export function duplicateContract(backend: Backend): void {
  describe('participants finish if a proxy sends every write twice', () => {
    itEach(rows, (row) => Fixture.run(backend, 'duplicated', (fixture) => duplicateAll(fixture, row)));
  });

  // guarantees.md: proxy-retry
  describe('a write that a proxy resends is applied once, and reported truthfully or as unknown', () => {
    for (const write of forQueueFormat(writes))
      it.concurrent(write.name, () => duplicateEach(backend, write));
  });
}

/** Returns a client whose writes pass through `proxy`. */
function behind(client: Client, proxy: WriteFault): Client {
  Object.assign(client.tap, { mayDuplicate: true, onWrite: proxy, onLeaseWrite: proxy });
  return client;
}

async function duplicateAll(fixture: Fixture, row: Row): Promise<void> {
  const participants = new Participants(fixture, row, 3);
  const twice: WriteFault = (send) => send().then(send, send);
  const [shared, other] = [behind(fixture.client(), twice), behind(fixture.client(), twice)];
  const started = [shared, other, shared].map((client) => participants.start(client));
  await fixture.settle();
  participants.finishWork();

  await participants.succeed('the use', started);

  await fixture.eventually(async () =>
    expect((await fixture.primitiveKeys()).filter((key) => !row.persistentKeys?.test(key))).toEqual([]),
  );
}

/** Duplicates each request of the call in turn, and compares with a run that only delays its response. */
async function duplicateEach(backend: Backend, write: Write): Promise<void> {
  for (let nth = 1, count = 1; nth <= count; nth++) {
    const run = (label: string, scenario: Scenario, response: 'first' | 'second'): Promise<Observed> =>
      Fixture.run(backend, label, (fixture) => observe(fixture, write, { ...scenario, nth, response }));
    const undisturbed = await run('without a fault', {}, 'first');
    count = undisturbed.writeCount;
    expect(count).toBeGreaterThan(0);
    expect(undisturbed.outcome).toHaveProperty('result');
    for (const [name, scenario] of Object.entries(scenarios)) {
      const label = `write ${nth}, ${name}`;
      const expected = scenario.between ? await run(label, scenario, 'first') : undisturbed;
      const actual = await run(label, scenario, 'second');
      expect(actual.effects, label).toEqual(expected.effects);
      if (scenario.between === 'session loss' && reportsLostHold.test(write.name)) continue;
      const mayBeUnknown =
        scenario.error !== undefined || scenario.between === 'session loss' || write.name === 'Hold: commit';
      if (!mayBeUnknown || actual.outcome.code !== 'OUTCOME_UNKNOWN')
        expect(actual.outcome, label).toEqual(expected.outcome);
    }
  }
}

async function observe(
  fixture: Fixture,
  write: Write,
  {
    between,
    error,
    nth,
    response,
  }: Scenario & { readonly nth: number; readonly response: 'first' | 'second' },
): Promise<Observed> {
  const [client, other] = [fixture.client(), fixture.client()];
  if (between === 'session loss') await client.conclave.mutex('opens the session').run(() => {});
  const call = await fixture.until('the setup', write.prepare(client.conclave));
  await fixture.settle();
  let writeCount = 0;
  let rivalResult: unknown;
  const resend: WriteFault = async (send) => {
    const first = await send();
    if (between === 'rival') rivalResult = await write.rival(other.conclave);
    if (between === 'session loss') await fixture.loseSession(client);
    if (response === 'first') return first;
    if (error) throw error;
    return send();
  };
  behind(client, (send) => (++writeCount === nth ? resend(send) : send()));

  const outcome = await fixture.until('the call', call()).then(
    (result) => ({ result }),
    (failure: unknown) => {
      if (!isConclaveError(failure)) throw failure;
      return { code: failure.code };
    },
  );

  await fixture.settle();
  behind(client, (send) => send());
  const effects = [rivalResult, await write.effect(other.conclave)];
  await fixture.until('close', Promise.all([client, other].map(({ conclave }) => conclave.close())));
  await fixture.settle(); // the tap completes a background read that `close` canceled, and its timer with it
  return { writeCount, outcome, effects };
}
