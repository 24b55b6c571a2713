import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { join } from 'node:path';
import { beforeAll, beforeEach, describe, expect, it } from 'vitest';
import { readEtcdState, unknownEtcd } from '../../src/dashboard/overview/etcd-members.js';
import { connect } from '../../src/index.js';
import { conclave as cli } from '../cli/conclave-program.js';
import { Cluster } from '../support/rig/cluster.js';
import {
  etcdVersions,
  lacks,
  nameOf,
  programOf,
  selectVersions,
  skipWithout,
} from '../support/rig/etcd-version.js';
import { reservePorts } from '../support/rig/ports.js';
import { collectWarnings } from '../support/warnings.js';

for (const version of selectVersions(etcdVersions))
  describe(`behind the gRPC proxy of ${nameOf(version)}`, () => {
    let member: string;
    let proxy: string;
    let warnings: readonly string[];

    beforeAll(async () => {
      if (lacks(version)) return undefined;
      const cluster = await Cluster.start({ version });
      const address = `127.0.0.1:${(await reservePorts(1))[0]}`;
      member = cluster.endpoints[0]!;
      proxy = `http://${address}`;
      const flags = [
        `--endpoints=${member}`,
        `--listen-addr=${address}`,
        `--advertise-client-url=${proxy}`,
        `--data-dir=${join(cluster.directory(0), 'proxy')}`,
      ];
      const child = spawn(programOf(version), ['grpc-proxy', 'start', ...flags], { stdio: 'ignore' });
      const exited = once(child, 'exit');
      return async () => {
        child.kill('SIGKILL');
        await exited;
        await cluster.dispose();
      };
    });
    beforeEach(skipWithout(version));
    beforeEach(async () => {
      warnings = collectWarnings();
      await (await connect({ endpoints: proxy, connectTimeoutMs: 30_000 })).close();
    });

    it('each watch receives its own events', async () => {
      await using direct = await connect(member);
      await using proxied = await connect(proxy);

      const keys = ['first', 'second', 'third'];
      const watches = keys.map((key) => proxied.store.watch(key));
      await Promise.all(watches.map((watch) => watch.next()));
      for (const key of keys) await direct.store.put(key, '');
      for (const [i, watch] of watches.entries()) {
        const { kvs } = await direct.store.get(keys[i]!);
        expect((await watch.next()).value).toMatchObject({ kind: 'events', revision: kvs[0]?.modRevision });
        await watch.return();
      }
    });

    it('locks work, and only the client behind the proxy warns, once', async () => {
      for (const endpoints of [member, proxy]) {
        await using client = await connect({ endpoints, sessionTtlMs: 60_000 });
        for (const key of ['a', 'b']) await client.mutex(key).run(() => client.store.watch(key).next());
      }
      expect(warnings).toEqual([expect.stringMatching(`^${proxy} .*grpc-proxy`)]);
    });

    it('a watch that the proxy rejects without a header fails', async () => {
      await using client = await connect(proxy);
      const backward = { key: Buffer.from('b'), end: Buffer.from('a') };
      const watch = client.store.watch(backward, { signal: AbortSignal.timeout(10_000) });
      await expect(watch.next()).rejects.toMatchObject({ code: 'INVALID_REQUEST' });
    });

    it('the member list needs no header, and the member is shown as healthy', async () => {
      await using client = await connect(proxy);
      expect(await client.store.cluster.sync()).toMatchObject({
        members: [{ clientUrls: [proxy] }],
        ignored: [],
      });
      const { members } = await readEtcdState(client.store, unknownEtcd);
      expect(members.map(({ error }) => error)).toEqual([undefined]);
    });

    it('doctor warns about the endpoint that is the proxy', async () => {
      const { status, stdout } = await cli(['doctor', '--ttl', '10m', '--endpoints', `${member},${proxy}`]);
      expect(stdout.match(/^\w+ +server .*/gm)).toEqual([
        expect.stringMatching(`^warning .*${proxy} .*grpc-proxy`),
      ]);
      expect(status).toBe(0);
    });
  });
