import { describe, expect } from 'vitest';
import { AuthError, InvalidRequestError } from '../../src/base/errors.js';
import { TransportError } from '../../src/store/transport.js';
import { Cast } from './participants.js';
import { hasRegister, itEach, type RegisterRow, type Row } from './row.js';
import { rows } from './rows.js';
import { type Backend, Scene } from './fixture.js';

const denied = new TransportError('permission-denied', 'etcdserver: permission denied');
const tooLarge = new TransportError('invalid-argument', 'etcdserver: request is too large');
/** Long enough for a retry in the background, or for a new registration. */
const aftermathMs = 5_000;

export function rejectedWriteContract(backend: Backend): void {
  describe('a use whose writes are rejected stores nothing, and the object keeps working', () => {
    itEach(rows, (row) => Scene.run(backend, 'denied', (scene) => rejectUse(scene, row)));
  });

  describe('a rejected value is neither stored nor remembered, even after a session loss', () => {
    itEach(rows.filter(hasRegister), (row) =>
      Scene.run(backend, 'too large', (scene) => rejectValue(scene, row)),
    );
  });
}

async function rejectUse(scene: Scene, row: Row): Promise<void> {
  const cast = new Cast(scene, row, 1);
  const client = scene.client();
  const primitive = row.create(client.conclave, 1);
  await client.conclave.mutex('opens the session').run(() => {});
  cast.finishWork();

  client.tap.onWrite = () => Promise.reject(denied);
  const rejected = cast.run((turn) => (row.call ?? row.use)(primitive, turn));
  await scene.until('the rejected call', rejected.settled);
  client.tap.onWrite = undefined;
  expect(rejected.error).toBeInstanceOf(AuthError);

  await scene.loseSession(client);
  await scene.until('sleeping', scene.sleep(aftermathMs));
  expect(await scene.primitiveKeys()).toEqual([]);
  await cast.succeed('the next use', [cast.run((turn) => row.use(primitive, turn))]);
}

async function rejectValue(scene: Scene, row: RegisterRow): Promise<void> {
  const client = scene.client();
  const { write, stored, local = stored, endsWithSession } = await row.register(client.conclave);
  const expectValue = async (value: number): Promise<void> =>
    expect([await stored(), await local()], 'the stored and the local value').toEqual([value, value]);
  await scene.until('the first write', write(1));

  client.tap.onWrite = () => Promise.reject(tooLarge);
  await expect(scene.until('the rejected write', write(2))).rejects.toBeInstanceOf(InvalidRequestError);
  client.tap.onWrite = undefined;
  await expectValue(1);

  if (!endsWithSession) await scene.loseSession(client);
  await scene.until('sleeping', scene.sleep(aftermathMs));
  await scene.eventually(() => expectValue(1));
  await scene.until('the next write', write(2));
  await expectValue(2);
}
