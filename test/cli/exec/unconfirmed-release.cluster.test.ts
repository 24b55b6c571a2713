import { mkdtempDisposableSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { describe, expect, it } from 'vitest';
import { rootPassword, Secured } from '../../security/fixture.js';
import { selectVersions, skipWithout } from '../../support/rig/etcd-version.js';
import { Proxy } from '../../support/rig/proxy.js';
import { collectWarnings } from '../../support/warnings.js';
import { conclave, ConclaveProgram } from '../conclave-program.js';

describe.each(selectVersions(['installed', '3.6']))('on etcd (%s)', (version) => {
  const login = ({ cluster }: Secured, user: string) =>
    `--endpoints ${cluster.endpoints[0]} --namespace app --username ${user}`.split(' ');

  // guarantees.md: release-reports-loss
  it('run rejects if the CLI force-released its lock while it was disconnected', async (context) => {
    skipWithout(version)(context);
    collectWarnings();
    await using etcd = await Secured.start({ version });
    await etcd.user('app', { readwrite: ['app/'] });
    await etcd.user('operator', { readwrite: ['app/session/', 'app/lock/', 'app/did/'], read: ['app/'] });
    const { store } = await etcd.as('root', { password: rootPassword });
    await using proxy = await Proxy.start(etcd.cluster.endpoints[0]!);
    await using holder = await etcd.as('app', { endpoints: proxy.endpoint, sessionTtlMs: 60_000 });
    await holder.election('e').campaign(''); // a key on the holder's lease that the operator may not write

    for (const user of ['app', 'operator']) {
      const running = holder.mutex('m').run(async (hold) => {
        await proxy.set('silent');
        const args = ['release', 'm', '--force', '--reason', user, ...login(etcd, user)];
        expect(await conclave(args, { CONCLAVE_PASSWORD: user })).toMatchObject({ status: 0 });
        hold.release().catch(() => {});
        // The holder's watch cannot replay the notice after this compaction.
        await store.compact((await store.put('later', '')).header.revision);
        proxy.cut();
        await proxy.set('pass');
      });
      await expect(running).rejects.toMatchObject({ code: 'HOLD_LOST', cause: { reason: user } });
    }
  });

  it("lock exits with the command's status if the new password never arrives", async (context) => {
    skipWithout(version)(context);
    await using etcd = await Secured.start({ version });
    await etcd.user('app', { readwrite: ['app/'] });
    using folder = mkdtempDisposableSync(join(tmpdir(), 'conclave-cli-'));
    const file = join(folder.path, 'password');
    writeFileSync(file, 'app');
    const options = ['--ttl', '5s', ...login(etcd, 'app'), '--password-file', file];
    const command = ['sh', '-c', 'echo started; cat; exit 7'];
    await using program = new ConclaveProgram(['lock', 'm', ...options, '--', ...command]);
    await program.printed('started');

    await etcd.admin.userChangePassword({ name: 'app', password: 'new' });

    expect(await program.feed().ended).toMatchObject({ status: 7 });
  });
});
