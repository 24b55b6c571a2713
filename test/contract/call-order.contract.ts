import { describe, expect } from 'vitest';
import { TransportError } from '../../src/store/transport.js';
import { hasRegister, itEach, type RegisterRow } from './row.js';
import { rows } from './rows.js';
import { type Backend, Fixture } from './fixture.js';
import type { WriteFault } from './tap.js';

const lateMs = 2_000;
const lost = (): Promise<never> =>
  Promise.reject(new TransportError('unavailable', 'the connection was lost'));

const faults: Record<string, (fixture: Fixture) => WriteFault> = {
  'is lost': () => lost,
  'loses its response': () => (send) => send().then(lost),
  'is delayed': (fixture) => (send) => fixture.sleep(200).then(send),
  'arrives after its retry': (fixture) => (send) => {
    void Promise.allSettled([fixture.sleep(lateMs).then(send)]);
    return lost();
  },
};

export function callOrderContract(backend: Backend): void {
  describe('un-awaited writes end with the last value', () => {
    itEach(rows.filter(hasRegister), async (row) => {
      await Promise.all(
        Object.entries(faults).map(([name, fault]) =>
          Fixture.run(backend, `the first request ${name}`, (fixture) =>
            overtake(fixture, row, fault(fixture)),
          ),
        ),
      );
    });
  });
}

async function overtake(fixture: Fixture, row: RegisterRow, fault: WriteFault): Promise<void> {
  const { conclave, tap } = fixture.client();
  const { write, stored, local = stored } = await row.register(conclave);

  for (const [earlier, last] of [
    [2, 1],
    [1, 2],
  ] as const) {
    await fixture.until('the first write', write(last));
    tap.onWrite = (send) => {
      tap.onWrite = undefined;
      return fault(send);
    };
    const writes = [write(earlier)];
    // In the first pass, the second call comes too late to share a request with the first call.
    if (last === 1) await fixture.settle(() => tap.onWrite === undefined);
    await fixture.until('the writes', Promise.all([...writes, write(last)]));
    await fixture.until('sleeping', fixture.sleep(lateMs + 1));
    expect([await stored(), await local()], 'the stored and the local value').toEqual([last, last]);
  }
}
