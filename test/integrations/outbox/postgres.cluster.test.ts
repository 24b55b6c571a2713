import { createRequire } from 'node:module';
import { join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import { type ConclaveProgram, until } from '../../cli/conclave-program.js';
import { PackedProgram } from '../../project/packed-program.js';
import { type Database, missing, sqlIn, startPostgres } from '../../recipes/postgres.js';
import { Cluster } from '../../support/rig/cluster.js';
import { fromNpm } from '../../support/rig/packages.js';

// guarantees.md: outbox-once
it('each PostgreSQL row becomes one job despite a late commit, a leader killed before remove and a leader paused in read', async (context) => {
  const postgres = await startPostgres();
  if (postgres === undefined) return context.skip(missing);
  onTestFinished(() => postgres.stop());
  const cluster = await Cluster.start();
  onTestFinished(() => cluster.dispose());
  const pg = join(await fromNpm('pg@8'), 'node_modules/pg');
  const { Client } = createRequire(import.meta.url)(pg) as {
    readonly Client: new (url: string) => Database & { connect(): Promise<void> };
  };
  const url = postgres.address.replace('//', '//postgres@') + '/postgres';
  const [db, slow] = [new Client(url), new Client(url)];
  for (const client of [db, slow]) {
    await client.connect();
    onTestFinished(() => client.end());
  }
  await using program = new PackedProgram('docs/guide/queues/outbox.md', cluster.endpoints[0]!);
  await program.install(pg);

  const replicas: ConclaveProgram[] = [];
  const start = (): ConclaveProgram => {
    replicas.push(program.start({ DATABASE_URL: url }));
    return replicas.at(-1)!;
  };
  /**
   * Returns the order number of each job. A job whose worker is killed runs again with the same id, and
   * counts once.
   */
  const orders = (): number[] => {
    const lines = new Set(replicas.flatMap(({ stdout }) => stdout.split('\n').slice(0, -1)));
    return [...lines].map((line) => Number(line.split(' ').at(-1))).sort((a, b) => a - b);
  };
  const sent = (order: number): Promise<void> =>
    until(() => orders().includes(order), `mail ${order}`, 60_000);
  const insert = (from: number, to = from): string =>
    `insert into outbox (value) select jsonb_build_object('order', n) from generate_series(${from}, ${to}) n`;
  const counts = (rows: string, count: number): Promise<void> =>
    until(
      async () => (await db.query(`select from ${rows}`)).rowCount === count,
      `${count} of ${rows}`,
      60_000,
    );
  const blocked = "pg_stat_activity where wait_event_type = 'Lock'";

  // Row 2 commits after row 3 has been relayed.
  await db.query(sqlIn('guide/queues/outbox'));
  await slow.query(`begin; ${insert(2)}`);
  await db.query(insert(3));
  const killed = start();
  await sent(3);
  await slow.query('commit');
  await sent(2);
  await counts('outbox', 0);

  // Row 4 is enqueued, but its delete blocks on a lock and never commits.
  await db.query(`
    create function stall() returns trigger language plpgsql as 'begin perform pg_advisory_xact_lock(1); return old; end';
    create trigger stall before delete on outbox for each row execute function stall()`);
  await slow.query('begin; select pg_advisory_xact_lock(1)');
  await db.query(insert(4));
  await sent(4);
  await counts(blocked, 1);
  killed.child.kill('SIGKILL');
  await db.query(`select pg_terminate_backend(pid) from ${blocked}`);
  await counts(blocked, 0);
  await slow.query('commit');
  await counts('outbox', 1);
  const paused = start();
  await counts('outbox', 0);

  // The response to a read waits in the socket of a paused leader while another leader relays the same rows.
  await slow.query(`begin; lock table outbox; ${insert(5, 59)}`);
  await counts(blocked, 1);
  paused.child.kill('SIGSTOP');
  await slow.query('commit');
  const last = start();
  await until(() => orders().length >= 59, 'all mails', 60_000);
  paused.child.kill('SIGCONT');
  last.child.kill('SIGTERM');
  expect((await last.ended).status).toBe(0);
  await db.query(insert(60));
  await sent(60);
  await counts('outbox', 0);

  expect(orders()).toEqual(Array.from({ length: 60 }, (_, i) => i + 1));
}, 400_000);
