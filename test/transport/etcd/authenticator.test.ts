import { describe, expect, it } from 'vitest';

import { Authenticator } from '../../../src/transport/etcd/authenticator.js';

/** Creates an authenticator whose logins the test settles one by one. */
function logins() {
  const attempts: { succeed(token: string): void; fail(error: Error): void }[] = [];
  const authenticator = new Authenticator(
    () => new Promise((succeed, fail) => attempts.push({ succeed, fail })),
  );
  return { authenticator, attempts };
}

describe('an authenticator', () => {
  it('logs in once for all concurrent callers, including streams', async () => {
    const { authenticator, attempts } = logins();
    const tokens = [authenticator.token(), authenticator.fresh(), authenticator.token()];
    attempts[0]!.succeed('one');
    expect(await Promise.all(tokens)).toEqual(['one', 'one', 'one']);
    expect(attempts).toHaveLength(1);
  });

  it('renews a rejected token once, no matter how often or how late it is reported', async () => {
    const { authenticator, attempts } = logins();
    const first = authenticator.token();
    attempts[0]!.succeed('old');
    await first;
    const renewals = [authenticator.renewed('old'), authenticator.renewed('old')];
    await Promise.resolve();
    attempts[1]!.succeed('new');
    expect(await Promise.all(renewals)).toEqual(['new', 'new']);
    expect(await authenticator.renewed('old')).toBe('new');
    expect(attempts).toHaveLength(2);
  });

  it('retries after a failed login', async () => {
    const { authenticator, attempts } = logins();
    const failed = authenticator.token();
    attempts[0]!.fail(new Error('away'));
    await expect(failed).rejects.toThrow('away');
    const next = authenticator.token();
    attempts[1]!.succeed('one');
    expect(await next).toBe('one');
  });

  it('gives a stream a new token if the previous login has completed', async () => {
    const { authenticator, attempts } = logins();
    const first = authenticator.token();
    attempts[0]!.succeed('one');
    await first;
    const fresh = authenticator.fresh();
    attempts[1]!.succeed('two');
    expect([await fresh, await authenticator.token()]).toEqual(['two', 'two']);
  });
});
