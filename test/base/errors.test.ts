import { subscribe, unsubscribe } from 'node:diagnostics_channel';
import { describe, expect, it } from 'vitest';
import { report } from '../../src/base/diagnostics.js';
import { ClosedError, isConclaveError, UnavailableError } from '../../src/base/errors.js';
import { World } from '../../src/testing/index.js';
import { outcome } from '../lock/observe.js';

describe('a Conclave error', () => {
  const cause = new Error('why');
  const error = new UnavailableError('away', { cause });

  it('has its class name, code and cause', () => {
    expect(error).toMatchObject({ name: 'UnavailableError', code: 'UNAVAILABLE', message: 'away', cause });
  });

  it('is identified by isConclaveError, optionally by code', () => {
    expect(isConclaveError(error)).toBe(true);
    expect(isConclaveError(error, 'UNAVAILABLE')).toBe(true);
    expect(isConclaveError(error, 'CLOSED')).toBe(false);
    expect(isConclaveError(error, 'CLOSED', 'UNAVAILABLE')).toBe(true);
    expect(isConclaveError(error, 'CLOSED', 'AUTH')).toBe(false);
    expect(isConclaveError(error, undefined)).toBe(true);
    for (const other of [cause, null, undefined, 'UNAVAILABLE', { code: 'UNAVAILABLE' }])
      expect(isConclaveError(other)).toBe(false);
  });

  it('is recognized when it comes from another copy of the library', () => {
    const foreign = Object.assign(new Error('x'), { code: 'CLOSED', [Symbol.for('conclave.error')]: true });
    expect(foreign).not.toBeInstanceOf(ClosedError);
    expect(isConclaveError(foreign, 'CLOSED')).toBe(true);
  });
});

describe('a diagnostic event', () => {
  it('is computed only if the channel has a subscriber', () => {
    const name = 'conclave:event-loop-lag';
    const received: unknown[] = [];
    const listener = (message: unknown): void => void received.push(message);
    const payload = (): { lagMs: number } => ({ lagMs: 7 });
    report(name, () => {
      throw new Error('computed without a subscriber');
    });
    subscribe(name, listener);
    report(name, payload);
    unsubscribe(name, listener);
    report(name, payload);
    expect(received).toEqual([{ lagMs: 7 }]);
  });
});

describe('errors', () => {
  it('carry their details and are distinguished by code', async () => {
    await using world = await World.open();
    const client = await world.client();
    const hold = await client.mutex('m').acquire();
    const late = await outcome(client.mutex('m').acquire({ timeoutMs: 0 }));
    await world.expireSession(client);
    await world.settle();
    const lost = await outcome(hold.release());

    expect(late).toMatchObject({ code: 'WAIT_TIMEOUT', waitedMs: 0 });
    expect(lost).toMatchObject({ key: hold.key, fencingToken: hold.fencingToken });
    if (!isConclaveError(lost, 'HOLD_LOST') || !isConclaveError(lost.cause, 'SESSION_LOST')) throw lost;
    expect(lost.cause.reason).toBe('revoked');
  });
});
