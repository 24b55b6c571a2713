import { describe, expect } from 'vitest';
import { AuthError, InvalidRequestError } from '../../src/base/errors.js';
import { TransportError } from '../../src/store/transport.js';
import { Participants } from './participants.js';
import { hasRegister, itEach, type RegisterRow, type Row } from './row.js';
import { rows } from './rows.js';
import { type Backend, Fixture } from './fixture.js';

const denied = new TransportError('permission-denied', 'etcdserver: permission denied');
const tooLarge = new TransportError('invalid-argument', 'etcdserver: request is too large');
/** Long enough for a retry in the background, or for a new registration. */
const settleMs = 5_000;

export function rejectedWriteContract(backend: Backend): void {
  describe('a use whose writes are rejected stores nothing, and the object keeps working', () => {
    itEach(rows, (row) => Fixture.run(backend, 'denied', (fixture) => rejectUse(fixture, row)));
  });

  describe('a rejected value is neither stored nor remembered, even after a session loss', () => {
    itEach(rows.filter(hasRegister), (row) =>
      Fixture.run(backend, 'too large', (fixture) => rejectValue(fixture, row)),
    );
  });
}

async function rejectUse(fixture: Fixture, row: Row): Promise<void> {
  const participants = new Participants(fixture, row, 1);
  const client = fixture.client();
  const primitive = row.create(client.conclave, 1);
  await client.conclave.mutex('opens the session').run(() => {});
  participants.finishWork();

  client.tap.onWrite = () => Promise.reject(denied);
  const rejected = participants.run((turn) => (row.call ?? row.use)(primitive, turn));
  await fixture.until('the rejected call', rejected.settled);
  client.tap.onWrite = undefined;
  expect(rejected.error).toBeInstanceOf(AuthError);

  await fixture.loseSession(client);
  await fixture.until('sleeping', fixture.sleep(settleMs));
  expect(await fixture.primitiveKeys()).toEqual([]);
  await participants.succeed('the next use', [participants.run((turn) => row.use(primitive, turn))]);
}

async function rejectValue(fixture: Fixture, row: RegisterRow): Promise<void> {
  const client = fixture.client();
  const { write, stored, local = stored, endsWithSession } = await row.register(client.conclave);
  const expectValue = async (value: number): Promise<void> =>
    expect([await stored(), await local()], 'the stored and the local value').toEqual([value, value]);
  await fixture.until('the first write', write(1));

  client.tap.onWrite = () => Promise.reject(tooLarge);
  await expect(fixture.until('the rejected write', write(2))).rejects.toBeInstanceOf(InvalidRequestError);
  client.tap.onWrite = undefined;
  await expectValue(1);

  if (!endsWithSession) await fixture.loseSession(client);
  await fixture.until('sleeping', fixture.sleep(settleMs));
  await fixture.eventually(() => expectValue(1));
  await fixture.until('the next write', write(2));
  await expectValue(2);
}
