import { beforeEach, describe, expect, it } from 'vitest';
import { checkConsistency } from '../../../../src/cli/commands/doctor/consistency.js';
import type { CheckResult } from '../../../../src/cli/commands/doctor/finding.js';
import { type Conclave, connect, prefix, put } from '../../../../src/index.js';
import { root, run } from '../../../project/program.js';
import { Cluster } from '../../../support/rig/cluster.js';
import { selectVersions, skipWithout } from '../../../support/rig/etcd-version.js';
import { replaceMember } from '../../../support/rig/replace-member.js';
import { conclave } from '../../conclave-program.js';
import { jsonLines } from '../../fixture.js';

/** Runs `conclave doctor`, and returns its exit status and its findings on consistency. */
async function doctor(
  endpoints: readonly string[],
  login: Readonly<Record<string, string>> = {},
): Promise<{ status: number | null; findings: CheckResult[] }> {
  const args = ['doctor', '--json', '--ttl', '10m', '--endpoints', endpoints.join(',')];
  const { status, stdout } = await conclave(args, login);
  const findings = (jsonLines(stdout) as CheckResult[]).filter(({ check }) => check === 'consistency');
  return { status, findings };
}

/** Runs only this check, which writes nothing. */
async function check(client: Conclave): Promise<readonly CheckResult[]> {
  const { endpoints, maintenance } = client.store;
  const reachable = await Promise.all(
    endpoints.map(async (endpoint) => ({ endpoint, status: await maintenance.status({ endpoint }) })),
  );
  return checkConsistency({ conclave: client, reachable, hasLogin: false, sessionTtlMs: 15_000 });
}

/** Sends a put beside a compacted read, which this member rejects and the others apply. Needs a compaction. */
async function rejectOnlyOn(endpoint: string): Promise<void> {
  const script = `printf '\\nget price --rev=1\\nput price 12\\n\\n\\n' | etcdctl txn --endpoints=${endpoint}`;
  await expect(run('sh', ['-c', script], { cwd: root })).rejects.toThrow('compacted');
}

async function writeAndCompact(cluster: Cluster): Promise<void> {
  await cluster.etcdctl('put', 'price', '10');
  await cluster.etcdctl('put', 'price', '11');
  await cluster.etcdctl('compact', '3', '--physical');
}

const finding = (verdict: string, text: string): object => ({
  verdict,
  text: expect.stringContaining(text) as string,
});

describe.each(selectVersions(['installed', '3.5', '3.6']))('diverged members of etcd (%s)', (version) => {
  beforeEach(skipWithout(version));

  it('are a problem, whether idle or written to, until the odd member is replaced', async () => {
    await using cluster = await Cluster.start({ members: 3, version });
    const [a = '', b = '', c = ''] = cluster.endpoints;
    await writeAndCompact(cluster);
    await rejectOnlyOn(b);

    const idle = await doctor([a, b, c]);
    expect(idle).toMatchObject({
      status: 1,
      findings: [finding('problem', `the revision is 4 on ${a} and ${c}, but 3 on ${b}`)],
    });
    expect(idle.findings[0]?.advice).toContain('runbooks.md');

    await using writer = await connect(a);
    let isWriting = true;
    const write = async (): Promise<void> => {
      while (isWriting) await writer.store.put('busy', '');
    };
    const writing = write();
    const busy = await doctor([a, b, c]);
    isWriting = false;
    await writing;
    expect(busy.findings).toMatchObject([finding('problem', `on ${b}`)]);

    await replaceMember(cluster, 1);
    expect((await doctor([a, b, c])).findings).toMatchObject([finding('ok', 'all 3 members')]);
  });

  it('are a problem if their revisions are equal', async () => {
    await using cluster = await Cluster.start({ members: 3, version, mayDiverge: true });
    await writeAndCompact(cluster);
    for (const endpoint of cluster.endpoints) {
      await rejectOnlyOn(endpoint);
      await cluster.etcdctl('put', 'other', endpoint);
    }

    expect(await doctor(cluster.endpoints)).toMatchObject({
      status: 1,
      findings: [finding('problem', 'the hash of revision 8 is')],
    });
  });
});

describe.each(selectVersions(['installed', '3.5', '3.6', '3.7']))(
  'healthy members of etcd (%s)',
  (version) => {
    beforeEach(skipWithout(version));

    it('agree when they are new, and when they are compacted up to their latest revision', async () => {
      await using cluster = await Cluster.start({ members: 3, version });
      await using client = await connect({ endpoints: cluster.endpoints });
      expect(await check(client)).toMatchObject([finding('ok', 'all 3 members')]);

      await writeAndCompact(cluster);
      await cluster.restart(2); // which forgets the hashes of past compactions

      expect(await check(client)).toMatchObject([finding('ok', 'at revision 3')]);
    });

    it('are never a problem during writes and compactions, even if no key is left', async () => {
      await using cluster = await Cluster.start({ members: 3, version });
      await using client = await connect({ endpoints: cluster.endpoints, dialTimeoutMs: 30_000 });
      const { store } = client;
      const then = Array.from({ length: 100 }, (_, i) => put(`key/${i}`, ''));
      const verdicts = new Set<string>();
      let isBusy = true;
      const checkWhileBusy = async (): Promise<void> => {
        while (isBusy) for (const { verdict } of await check(client)) verdicts.add(verdict);
      };
      const checking = checkWhileBusy();

      for (let writes = 1; writes <= 200; writes++) {
        const { header } = await store.txn({ then });
        if (writes <= 50 && writes % 5 === 0) await store.compact(header.revision);
      }
      const { header } = await store.remove(prefix('key/'));
      await store.compact(header.revision, { physical: true });
      isBusy = false;
      await checking;

      expect(verdicts).toContain('ok');
      expect(verdicts).not.toContain('problem');
    });

    it('are compared only as far as the user and the endpoints allow, and the finding names the rest', async () => {
      await using cluster = await Cluster.start({ members: 3, version, rootPassword: 'secret' });
      const [a = '', b = ''] = cluster.endpoints;
      const prefixes = { reader: '', service: 'conclave/' };
      for (const [user, keys] of Object.entries(prefixes)) {
        await cluster.etcdctl('user', 'add', `${user}:pw`);
        await cluster.etcdctl('role', 'add', user);
        await cluster.etcdctl('role', 'grant-permission', user, 'read', '--prefix=true', keys);
        await cluster.etcdctl('user', 'grant-role', user, user);
      }
      const asRoot = { CONCLAVE_USERNAME: 'root', CONCLAVE_PASSWORD: 'secret' };

      for (const user of Object.keys(prefixes)) {
        const { findings } = await doctor(cluster.endpoints, {
          CONCLAVE_USERNAME: user,
          CONCLAVE_PASSWORD: 'pw',
        });
        expect(findings, user).toMatchObject([finding('note', 'only root')]);
      }
      expect((await doctor(cluster.endpoints, asRoot)).findings).toMatchObject([finding('ok', 'all 3')]);
      const sameMember = [a, a.replace('127.0.0.1', 'localhost')];
      expect((await doctor(sameMember, asRoot)).findings).toMatchObject([finding('note', 'only one member')]);

      await cluster.end(2);
      await cluster.healthy([0, 1]);
      const { findings } = await doctor([a, b], asRoot);
      expect(findings).toMatchObject([finding('note', '2 members have the same data')]);
      expect(findings[0]?.text).toMatch(/not compared: m2$/);
    });
  },
);
