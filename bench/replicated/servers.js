// The replicated setup of each server. results.md states what each one guarantees.
import { execFileSync } from 'node:child_process';
import { isBuilt, pathOf } from '../../scripts/etcd-versions.js';
import { find, MissingDependencyError } from '../comparison/cache.js';
import { Server } from '../comparison/server.js';
import { runPostgresTool, servers as single } from '../comparison/servers.js';
import { Cluster } from './cluster.js';

const series = '3.6';
const names = ['a', 'b', 'c'];
const url = (port, scheme = 'http') => `${scheme}://127.0.0.1:${port}`;

/** The first three links are for clients, and the others for peers. @type {import('./cluster.js').Setup} */
const etcd = {
  links: 2 * names.length,
  async start(links, members) {
    if (!isBuilt(series))
      throw new MissingDependencyError(`needs etcd ${series}: run node scripts/build-etcd.js`);
    const peers = links.slice(names.length);
    const cluster = names.map((name, i) => `${name}=${url(peers[i].delayed)}`).join(',');
    for (const [i, name] of names.entries()) {
      const flags = (folder) => [
        `--name=${name}`,
        `--data-dir=${folder}/etcd`,
        `--quota-backend-bytes=${2 ** 33}`, // The history is never compacted.
        `--listen-client-urls=${url(links[i].port)}`,
        `--advertise-client-urls=${url(links[i].delayed)}`,
        `--listen-peer-urls=${url(peers[i].port)}`,
        `--initial-advertise-peer-urls=${url(peers[i].delayed)}`,
        `--initial-cluster=${cluster}`,
      ];
      const program = { scheme: 'http', isOnDisk: true, ports: [links[i].port], flags };
      members.push(await Server.start(pathOf(series, 'etcd'), program));
    }
  },
  // A client picks one endpoint at random, and the leader is a round trip faster. Omitting the leader makes
  // the figures repeatable.
  async address(links) {
    const followers = [];
    for (const { port, delayed } of links.slice(0, names.length)) {
      const metrics = await (await fetch(`${url(port)}/metrics`)).text();
      if (!/^etcd_server_has_leader 1$/m.test(metrics)) return false;
      if (/^etcd_server_is_leader 0$/m.test(metrics)) followers.push(url(delayed));
    }
    return followers.length === names.length - 1 && followers.join(',');
  },
};

/** @returns {import('./cluster.js').Setup} */
const redis = (appendfsync) => ({
  links: 2,
  async start([primary, replica], members) {
    const start = ({ port }, ...settings) => single.Redis({ isOnDisk: true, ports: [port], settings });
    const common = ['--appendfsync', appendfsync, '--repl-diskless-sync-delay', '0'];
    members.push(await start(primary, ...common));
    members.push(await start(replica, ...common, '--replicaof', '127.0.0.1', String(primary.delayed)));
  },
  address([{ port, delayed }]) {
    const options = { input: 'INCR probe\nWAIT 1 5000\n', encoding: 'utf8' };
    const replies = execFileSync(find('redis-cli'), ['-p', String(port)], options);
    return replies.endsWith('\n1\n') && url(delayed, 'redis');
  },
});

/** @type {import('./cluster.js').Setup} */
const postgres = {
  links: 2,
  async start([primary, standby], members) {
    const start = ({ port }, options) => single.PostgreSQL({ isOnDisk: true, ports: [port], ...options });
    members.push(await start(primary, { settings: ['-c', 'synchronous_standby_names=*'] }));
    // The standby replicates from the address that it was copied from.
    const copy = [...loginAt(primary.delayed), '--write-recovery-conf', '--checkpoint=fast', '--no-sync'];
    const prepare = (folder) => runPostgresTool('pg_basebackup', [`--pgdata=${folder}/data`, ...copy]);
    members.push(await start(standby, { prepare }));
  },
  address([{ port, delayed }]) {
    const sql = "SELECT sync_state, current_setting('synchronous_commit') FROM pg_stat_replication";
    const state = runPostgresTool('psql', [...loginAt(port), '--no-psqlrc', '-tAc', sql]);
    return state === 'sync|on\n' && url(delayed, 'postgres');
  },
};

const loginAt = (port) => ['--host=127.0.0.1', `--port=${port}`, '--username=postgres'];

export const servers = {
  etcd: () => Cluster.start(etcd),
  Redis: () => Cluster.start(redis('always')),
  'asynchronous Redis': () => Cluster.start(redis('everysec')),
  PostgreSQL: () => Cluster.start(postgres),
};
