import { describe, expect } from 'vitest';
import { TransportError } from '../../src/store/transport.js';
import { hasRegister, itEach, type RegisterRow } from './row.js';
import { rows } from './rows.js';
import { type Backend, Scene } from './fixture.js';
import type { WriteFault } from './tap.js';

const lateMs = 2_000;
const lost = (): Promise<never> =>
  Promise.reject(new TransportError('unavailable', 'the connection was lost'));

const faults: Record<string, (scene: Scene) => WriteFault> = {
  'is lost': () => lost,
  'loses its response': () => (send) => send().then(lost),
  'is delayed': (scene) => (send) => scene.sleep(200).then(send),
  'arrives after its retry': (scene) => (send) => {
    void Promise.allSettled([scene.sleep(lateMs).then(send)]);
    return lost();
  },
};

export function callOrderContract(backend: Backend): void {
  describe('un-awaited writes end with the last value', () => {
    itEach(rows.filter(hasRegister), async (row) => {
      await Promise.all(
        Object.entries(faults).map(([name, fault]) =>
          Scene.run(backend, `the first request ${name}`, (scene) => overtake(scene, row, fault(scene))),
        ),
      );
    });
  });
}

async function overtake(scene: Scene, row: RegisterRow, fault: WriteFault): Promise<void> {
  const { conclave, tap } = scene.client();
  const { write, stored, local = stored } = await row.register(conclave);

  for (const [earlier, last] of [
    [2, 1],
    [1, 2],
  ] as const) {
    await scene.until('the first write', write(last));
    tap.onWrite = (send) => {
      tap.onWrite = undefined;
      return fault(send);
    };
    const writes = [write(earlier)];
    // In the first pass, the second call comes too late to share a request with the first call.
    if (last === 1) await scene.settle(() => tap.onWrite === undefined);
    await scene.until('the writes', Promise.all([...writes, write(last)]));
    await scene.until('sleeping', scene.sleep(lateMs + 1));
    expect([await stored(), await local()], 'the stored and the local value').toEqual([last, last]);
  }
}
