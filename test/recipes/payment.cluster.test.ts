import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { createRequire } from 'node:module';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { type ConclaveProgram, until } from '../cli/conclave-program.js';
import { Cluster } from '../support/rig/cluster.js';
import { fromNpm } from '../support/rig/packages.js';
import { type Database, missing, type PostgresServer, sqlIn, startPostgres } from './postgres.js';
import { delayEndedByStdin, RecipePrograms, withTtl } from './recipe-programs.js';

let cluster: Cluster;
let postgres: PostgresServer | undefined;
let db: Database;
let programs: RecipePrograms;
let databaseUrl: string;

beforeAll(async () => {
  postgres = await startPostgres();
  if (postgres === undefined) return;
  const packages = await fromNpm('pg@8');
  databaseUrl = postgres.address.replace('//', '//postgres@') + '/postgres';
  const { Pool } = createRequire(join(packages, 'package.json'))('pg') as {
    readonly Pool: new (options: { readonly connectionString: string }) => Database;
  };
  db = new Pool({ connectionString: databaseUrl });
  await db.query('create table orders (id bigint primary key, cents int not null)');
  await db.query('insert into orders values (1, 250), (2, 9900), (3, 100)');
  await db.query(sqlIn('recipes/payment'));
  cluster = await Cluster.start();
  programs = new RecipePrograms({ endpoint: cluster.endpoints[0]!, packages });
}, 300_000);

afterAll(async () => {
  if (postgres === undefined) return;
  await programs[Symbol.asyncDispose]();
  await db.end();
  await Promise.all([cluster.dispose(), postgres.stop()]);
});

/**
 * A fake payment provider that charges once per idempotency key. It withholds the first response for a key
 * until `respond` is called.
 */
class Provider {
  readonly charged = new Map<string, string>();
  readonly #waiting = new Map<string, () => void>();
  readonly #server = createServer((request, response) => {
    const key = String(request.headers['idempotency-key']);
    const respond = (): unknown => response.end(JSON.stringify({ charge: this.charged.get(key) }));
    if (this.charged.has(key)) return void respond();
    this.charged.set(key, `charge of ${key}`);
    this.#waiting.set(key, respond);
  }).listen(0, '127.0.0.1');

  async url(): Promise<string> {
    if (!this.#server.listening) await once(this.#server, 'listening');
    return `http://127.0.0.1:${(this.#server.address() as AddressInfo).port}`;
  }

  respond(key: string): void {
    this.#waiting.get(key)?.();
  }

  close(): void {
    this.#server.closeAllConnections();
    this.#server.close();
  }
}

it('an order is charged once, and its first holder writes nothing more after it is paused or killed', async (context) => {
  if (postgres === undefined) return context.skip(missing);
  const provider = new Provider();
  const env = { DATABASE_URL: databaseUrl, PROVIDER_URL: await provider.url() };
  const pay = (order: string, changes = {}): ConclaveProgram =>
    programs.start('payment', env, changes, order);
  const [paused, killed] = [pay('1', withTtl(3_000)), pay('2', withTtl(3_000))];
  await until(() => provider.charged.size === 2, 'both are charged');
  paused.child.kill('SIGSTOP');
  killed.child.kill('SIGKILL');

  const others = [pay('1'), pay('2')];
  for (const [index, { ended }] of others.entries())
    expect(await ended).toEqual({ status: 0, stdout: `charge of order-${index + 1}\n`, stderr: '' });
  provider.respond('order-1');
  paused.child.kill('SIGCONT');

  expect((await paused.ended).stderr).toContain('Error: order 1');
  const { rows } = await db.query('select charge from orders where id < 3 order by id');
  expect(rows).toEqual([{ charge: 'charge of order-1' }, { charge: 'charge of order-2' }]);
  expect((await pay('1').ended).stdout).toBe('charge of order-1\n');
  provider.close();
});

it('a payment that is running on SIGTERM is recorded before the process exits', async (context) => {
  if (postgres === undefined) return context.skip(missing);
  const provider = new Provider();
  const env = { DATABASE_URL: databaseUrl, PROVIDER_URL: await provider.url() };
  const reported =
    "stopping.onabort = () => console.log('stopping'); conclave.shutdownOnSignals({ drainTimeoutMs: 60_000 })";
  const paying = programs.start('payment', env, { 'shutdownOnSignals()': reported }, '3');
  await until(() => provider.charged.size === 1, 'the request is in flight');

  paying.child.kill('SIGTERM');
  await paying.printed('stopping');
  provider.respond('order-3');

  expect(await paying.ended).toEqual({ status: 0, stdout: 'stopping\ncharge of order-3\n', stderr: '' });
  provider.close();
});

it('the fence in docs/guide/fencing.md accepts the first write, and rejects a lower token', async (context) => {
  if (postgres === undefined) return context.skip(missing);
  const [addColumn, update] = sqlIn('guide/fencing').split(/(?<=;)\n/) as [string, string];
  await db.query('drop table orders');
  await db.query('create table orders (id int, state text)');
  await db.query('insert into orders values (42)');
  await db.query(addColumn);
  for (const [token, changed] of [
    [7n, 1],
    [7n, 1],
    [9n, 1],
    [8n, 0],
  ] as const)
    expect((await db.query(update, [token])).rowCount).toBe(changed);
});

it('the example in docs/guide/fencing.md rejects a former holder once its successor has read', async (context) => {
  if (postgres === undefined) return context.skip(missing);
  await db.query('drop table orders');
  await db.query('create table orders (id int, state text, fence bigint not null default 0)');
  await db.query("insert into orders values (42, 'paid')");
  const env = { DATABASE_URL: databaseUrl };
  const changes = {
    '// your work': `console.log('read'); await ${delayEndedByStdin};`,
    ', { timeoutMs: 30_000 });': "); console.log('written');",
  };
  const former = programs.start('guide/fencing', env, { ...changes, ...withTtl(3_000) });
  await former.printed('read');
  former.child.kill('SIGSTOP');
  const successor = programs.start('guide/fencing', env, changes);
  await successor.printed('read');

  former.child.kill('SIGCONT');
  former.child.stdin!.write('\n');
  expect((await former.ended).stderr).toContain('Error: order 42: fenced by a newer holder');
  expect((await db.query('select state from orders')).rows).toEqual([{ state: 'paid' }]);

  successor.child.stdin!.write('\n');
  await successor.printed('written');
  expect((await db.query('select state from orders')).rows).toEqual([{ state: 'shipped' }]);
});

it('the transaction in docs/guide/fencing.md rolls back a frozen holder, and lets its successor commit', async (context) => {
  if (postgres === undefined) return context.skip(missing);
  await db.query('drop table orders');
  await db.query('create table orders (id int, fence bigint not null default 0)');
  await db.query('create table shipments (order_id int)');
  await db.query('insert into orders values (42)');
  const env = { DATABASE_URL: databaseUrl };
  const former = programs.start('guide/fencing#2', env, {
    ...withTtl(3_000),
    '15_000': '3_000',
    '// your writes': `console.log('inserted'); await ${delayEndedByStdin};`,
    'throw error;': "console.log('rolled back'); throw error;",
  });
  await former.printed('inserted');
  former.child.kill('SIGSTOP');

  await programs
    .start('guide/fencing#2', env, { 'client.release();': "console.log('committed');" })
    .printed('committed');
  former.child.kill('SIGCONT');
  former.child.stdin!.write('\n');

  expect((await former.ended).stdout).toBe('inserted\nrolled back\n');
  expect((await db.query('select * from shipments')).rows).toEqual([{ order_id: 42 }]);
});
