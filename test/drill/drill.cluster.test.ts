// Each test follows one runbook of docs/operations/runbooks.md. Nothing restarts a replica unless the test does.
import { beforeEach, expect, it } from 'vitest';
import { deployedSeries } from '../deploy/deployed-series.js';
import { damageValue } from '../support/rig/damage.js';
import { skipWithout } from '../support/rig/etcd-version.js';
import { deploy } from './deployment.js';
import { quotaBytes } from './etcd-hosts.js';
import { fillWithJobHistory } from './job-history.js';
import { poll } from './poll.js';

beforeEach(skipWithout(deployedSeries));

it('recovers from a quota that job history has filled', async () => {
  const { operator, service, alerts } = await deploy();

  await service.withBacklog(() => fillWithJobHistory(operator));
  await alerts.untilFiring('ConclaveEtcdFull');
  await poll(() => expect(service.failures).toBeGreaterThan(0));

  const printed = await operator.runDocumented('over quota');

  const sizes = [...printed.matchAll(/"dbSize":(\d+)/g)].map(([, bytes]) => Number(bytes));
  expect(sizes).toHaveLength(3);
  expect(Math.max(...sizes)).toBeLessThan(quotaBytes / 4);
  await service.untilRecovered();
  await alerts.untilClear();
});

it('keeps serving while a member that lost its disk is replaced', async () => {
  const { operator, hosts, service, alerts } = await deploy();
  const [lost, ...others] = hosts;
  const { member, variables } = lost!;

  await service.withBacklog(() => member.kill());
  await operator.run('rm -r "$DATA_DIR"', variables);
  await alerts.untilFiring('ConclaveEtcdMemberDown');
  await service.untilServing();

  const ETCDCTL_ENDPOINTS = others.map(({ endpoint }) => endpoint).join(',');
  await operator.runDocumented('replace member', { ...variables, ETCDCTL_ENDPOINTS });
  member.start(['--initial-cluster-state=existing']);
  await poll(() => operator.run('etcdctl endpoint health'));
  await alerts.untilClear();

  await others[0]!.member.kill(); // The quorum now depends on the new member.
  await service.untilRecovered();
});

it.each(['replacing it', 'a restore'])(
  'detects a member with damaged data, and recovers by %s',
  async (repair) => {
    const { operator, hosts, service, alerts } = await deploy();
    const [damaged, ...others] = hosts;
    const { member, endpoint, variables } = damaged!;
    const ETCDCTL_ENDPOINTS = others.map((each) => each.endpoint).join(',');
    const doctor = (): Promise<string> =>
      operator.run(
        `unset CONCLAVE_PASSWORD_FILE
       CONCLAVE_PASSWORD=$ETCDCTL_PASSWORD conclave doctor --username root --endpoints $ETCDCTL_ENDPOINTS || true`,
      );

    await operator.run('etcdctl put key "a value to damage"');
    await poll(async () => {
      damageValue(member.directory, 'a value to damage');
      expect(await operator.run('etcdctl get key', { ETCDCTL_ENDPOINTS: endpoint })).toContain('? value');
    });
    await operator.run(`etcdctl compact "$(etcdctl get key -w fields | awk '/"Revision"/ { print $3 }')"`);
    await alerts.untilFiring('ConclaveEtcdFull');

    await service.stop();
    const report = await doctor();
    expect(report).toMatch(/^problem +consistency .*CORRUPT.*runbooks\.md/m);
    expect(report).toMatch(new RegExp(`^problem +consistency .*hash .* on ${endpoint}, but`, 'm'));

    if (repair === 'replacing it') {
      await member.kill();
      await operator.run('rm -r "$DATA_DIR"', variables);
      await poll(() => operator.run('etcdctl alarm list', { ETCDCTL_ENDPOINTS })); // it may have been the leader
      await operator.runDocumented('replace member', { ...variables, ETCDCTL_ENDPOINTS });
      member.start(['--initial-cluster-state=existing']);
    } else {
      operator.export({ SNAPSHOT: 'intact.db' });
      await operator.runDocumented('save snapshot', { ETCDCTL_ENDPOINTS });
      const BUMP = await operator.runDocumented('revision bump');
      for (const host of hosts) {
        await host.member.kill();
        await operator.run('rm -r "$DATA_DIR"', host.variables);
        await operator.runDocumented('restore member', { ...host.variables, BUMP });
      }
      for (const host of hosts) host.member.start();
    }
    expect(await poll(() => operator.runDocumented('disarm'))).toContain('CORRUPT');

    await poll(() => operator.run('etcdctl endpoint health'));
    expect(await doctor()).toMatch(/^ok +consistency +all 3 members/m);
    await service.start();
    await service.untilRecovered();
    await alerts.untilClear();
  },
);

it('recovers from a password that arrives after the sessions have expired', async () => {
  const { operator, service, alerts } = await deploy();
  const passwords = [await operator.run('cat billing.password'), operator.createPassword('new')];

  await service.interruptJobs(() => operator.runDocumented('change password'));
  await alerts.untilFiring('ConclaveQueueWithoutWorkers');

  await operator.run('mv new.password billing.password');

  await service.untilRecovered();
  await alerts.untilClear();
  for (const password of passwords) expect(service.logs.join()).not.toContain(password);
});

it('warns of certificates that expire, and recovers when they are renewed too late', async () => {
  const { operator, hosts, service, alerts, resetConnections } = await deploy();
  const members = hosts.map(({ name }) => name);
  const certificates = [...members.map((name) => `${name}/member.crt`), 'app/client.crt'];

  await operator.expireIn(3, certificates);
  resetConnections();
  await alerts.untilFiring('ConclaveCertificateExpiring');

  await operator.expireIn(0, certificates.slice(0, 1));
  resetConnections();
  await alerts.untilFiring('ConclaveEtcdMemberDown');
  await service.untilRecovered(); // The other two members are enough.

  await operator.expireIn(0, certificates);
  await service.interruptJobs(resetConnections);
  await alerts.untilFiring('ConclaveEtcdAway');
  await expect(operator.run('conclave doctor')).rejects.toThrow(/expired/);

  await operator.runDocumented('renew certificates');
  await operator.installCertificates([...members, 'app']);

  await service.untilRecovered();
  await alerts.untilClear();
});

it('runs every job of a backup after a restore, with larger fencing tokens and no reservation', async () => {
  const { operator, hosts, service, alerts, connect } = await deploy();
  const nextToken = async (): Promise<bigint> =>
    BigInt(await operator.run('conclave lock probe -- printenv CONCLAVE_FENCING_TOKEN'));
  operator.export({ SNAPSHOT: 'backup.db' });
  await alerts.untilFiring('ConclaveSnapshotOld');

  await operator.run('conclave queue pause notifications'); // Later jobs can run only if the backup has them.
  await service.untilServing();
  const backedUp = service.confirmed.length;
  const reserve = async (owner: string): Promise<bigint | undefined> => {
    await using conclave = await connect();
    return (await conclave.mutex("order's 1").tryReserve({ owner, ttlMs: 3_600_000 }))?.fencingToken;
  };
  await reserve('ended');
  await operator.runDocumented('save snapshot');
  await operator.run(`conclave release "order's 1" --force`);
  await alerts.untilClear({ except: '' });
  await service.untilServing();
  const token = await nextToken();

  await service.stop();
  const rolledBack = service.confirmed.slice(backedUp);
  expect(service.hasRun(`shipped/${service.confirmed[backedUp - 1]!.id}`)).toBe(false);
  for (const { member, variables } of hosts) {
    await member.kill();
    await operator.run('rm -r "$DATA_DIR"', variables);
  }
  await alerts.untilFiring('ConclaveEtcdAway');

  const BUMP = await operator.runDocumented('revision bump');
  for (const { variables } of hosts) await operator.runDocumented('restore member', { ...variables, BUMP });
  for (const { member } of hosts) member.start();
  await poll(() => operator.run('etcdctl endpoint health'));
  expect(await nextToken()).toBeGreaterThan(token);
  expect(await reserve('next'), 'the ended reservation is back').toBeUndefined();
  await operator.runDocumented('end reservations');
  expect(await reserve('next')).toBeGreaterThan(token);
  await service.start();
  await operator.run('conclave queue resume notifications');

  await service.untilRecovered(rolledBack);
  await alerts.untilClear();
});
