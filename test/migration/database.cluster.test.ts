// Runs docs/recipes/database-migrations.md with Umzug, which has no lock of its own, on PostgreSQL.
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { createRequire } from 'node:module';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, beforeEach, expect, it } from 'vitest';
import { type Conclave, connect } from '../../src/index.js';
import { type ConclaveProgram, until } from '../cli/conclave-program.js';
import { revokeSessions } from '../cli/revoke-sessions.js';
import { type Database, missing, type PostgresServer, startPostgres } from '../recipes/postgres.js';
import { RecipePrograms, withTtl } from '../recipes/recipe-programs.js';
import { Cluster } from '../support/rig/cluster.js';
import { fromNpm, installTimeoutMs } from '../support/rig/packages.js';

const versions = { v1: ['1-users', '2-orders'], v2: ['1-users', '2-orders', '3-invoices'] };

/** Logs its start and its end. In between, its SQL blocks while the table `paused` has its name. */
const migration = `exports.up = async ({ name, context: sequelize }) => {
  const step = name.replace('.cjs', '');
  const log = (event) => sequelize.query("insert into log (event) values ('" + event + ' ' + step + "')");
  await log('start');
  await sequelize.query(
    "do $body$ begin while exists (select from paused where name = '" + step + "') loop perform pg_sleep(0.02); end loop; end $body$",
  );
  if (process.env.FAILS === step) throw new Error('syntax error');
  await log('end');
};`;

let postgres: PostgresServer | undefined;
let packages: string;
let folder: string;
let databaseUrl: string;
let db: Database;
let cluster: Cluster;
let conclave: Conclave;
let programs: RecipePrograms;

beforeAll(async () => {
  postgres = await startPostgres();
  if (postgres === undefined) return;
  packages = await fromNpm('umzug@3.8.3', 'sequelize@6.37.8', 'pg@8');
  databaseUrl = postgres.address.replace('//', '//postgres@') + '/postgres';
  const { Pool } = createRequire(join(packages, 'package.json'))('pg') as {
    readonly Pool: new (options: { readonly connectionString: string }) => Database;
  };
  db = new Pool({ connectionString: databaseUrl });
  folder = mkdtempSync(join(tmpdir(), 'conclave-migrations-'));
  for (const [version, names] of Object.entries(versions)) {
    mkdirSync(join(folder, version));
    for (const name of names) writeFileSync(join(folder, version, `${name}.cjs`), migration);
  }
}, installTimeoutMs);

afterAll(async () => {
  if (postgres === undefined) return;
  rmSync(folder, { recursive: true });
  await db.end();
  await postgres.stop();
});

beforeEach(async ({ skip }) => {
  skip(postgres === undefined, missing);
  await resetDatabase();
  cluster = await Cluster.start();
  conclave = await connect({ endpoints: cluster.endpoints, sessionTtlMs: 60_000 });
  programs = new RecipePrograms({ endpoint: cluster.endpoints[0]!, packages });
  return async () => {
    await programs[Symbol.asyncDispose]();
    await resume();
    await conclave.close();
    await cluster.dispose();
  };
});

async function resetDatabase(): Promise<void> {
  await db.query(`drop schema public cascade; create schema public;
    create table log (id serial, event text); create table paused (name text)`);
}

function start(version: keyof typeof versions, changes = {}, env = {}): ConclaveProgram {
  const files = { 'migrations/*.cjs': `${join(folder, version)}/*.cjs` };
  return programs.start(
    'database-migrations',
    { DATABASE_URL: databaseUrl, ...env },
    { ...files, ...changes },
  );
}

const pause = (name: string) => db.query(`insert into paused values ('${name}')`);
const resume = () => db.query('delete from paused');
const sequential = (...names: string[]) => names.flatMap((name) => [`start ${name}`, `end ${name}`]);

async function log(): Promise<unknown> {
  const { rows } = await db.query('select event from log order by id');
  return rows.map((row) => (row as { readonly event: string }).event);
}

function untilBlocked(statements: number): Promise<void> {
  const blocked = "select from pg_stat_activity where state = 'active' and query like 'do %'";
  return until(
    async () => (await db.query(blocked)).rowCount === statements,
    `${statements} are in their SQL`,
  );
}

function untilWaiting(replicas: number): Promise<void> {
  const mutex = conclave.mutex('migrations');
  return until(async () => (await mutex.inspect()).waiters.length === replicas, `${replicas} wait`);
}

async function untilReady(...replicas: ConclaveProgram[]): Promise<void> {
  for (const replica of replicas) await replica.printed('the schema is ready');
}

it('each of three replicas waits for the schema, and each migration runs once', async () => {
  await pause('1-users');
  const replicas = [start('v1'), start('v1'), start('v1')];
  await untilWaiting(2);
  await untilBlocked(1);
  expect(replicas.map(({ stdout }) => stdout)).toEqual(['', '', '']);

  await resume();
  await untilReady(...replicas);

  expect(await log()).toEqual(sequential(...versions.v1));
  for (const { child } of replicas) child.kill('SIGTERM');
  for (const { ended } of replicas) expect(await ended).toMatchObject({ status: 0, stderr: '' });
});

it('a database that was reset is migrated again', async () => {
  await untilReady(start('v1'));
  await resetDatabase();

  await untilReady(start('v1'));

  expect(await log()).toEqual(sequential(...versions.v1));
});

it('a new version waits for the migrations of the old version', async () => {
  await pause('2-orders');
  const old = start('v1');
  await until(async () => String(await log()).endsWith('start 2-orders'), 'the second migration runs');
  const next = start('v2');
  await untilWaiting(1);

  await resume();
  await untilReady(old, next);

  expect(await log()).toEqual(sequential(...versions.v2));
});

it('the next replica repeats a migration that threw', async () => {
  const failed = start('v1', {}, { FAILS: '2-orders' });
  expect(await failed.ended).toMatchObject({ status: 1, stdout: '' });

  await untilReady(start('v1'));

  expect(await log()).toEqual([...sequential('1-users'), 'start 2-orders', ...sequential('2-orders')]);
});

it('the next replica continues after a crash', async () => {
  await pause('1-users');
  const crashed = start('v1');
  await untilBlocked(1);
  const next = start('v1');
  await untilWaiting(1);

  crashed.child.kill('SIGKILL');
  await crashed.ended;
  await resume();
  await revokeSessions(conclave, crashed);
  await untilReady(next);

  expect(await log()).toEqual(['start 1-users', ...sequential(...versions.v1)]);
});

it('a shutdown abandons a migration that outlasts the drain, and its SQL continues', async () => {
  await pause('1-users');
  const stopped = start('v1', { 'shutdownOnSignals()': 'shutdownOnSignals({ drainTimeoutMs: 100 })' });
  await untilBlocked(1);
  start('v1');
  await untilWaiting(1);

  stopped.child.kill('SIGTERM');
  expect(await stopped.ended).toMatchObject({ stdout: '' });
  expect(stopped.child.signalCode).toBe('SIGTERM');
  await revokeSessions(conclave, stopped);
  await untilBlocked(2);

  expect(await log()).toEqual(['start 1-users', 'start 1-users']);
});

it('an etcd outage loses the lock while the SQL continues, but that replica starts no further migration', async () => {
  await pause('1-users');
  const reportLoss = { 'await umzug.up();': "signal.onabort = () => console.log('lost'); await umzug.up();" };
  const former = start('v1', { ...withTtl(5_000), ...reportLoss });
  await untilBlocked(1);

  cluster.stop(0);
  await former.printed('lost');
  cluster.cont(0);
  const next = start('v1');
  await untilBlocked(2);
  expect(await log()).toEqual(['start 1-users', 'start 1-users']);

  next.child.kill('SIGKILL'); // or both replicas would race to record the migration
  await next.ended;
  await resume();
  expect(await former.ended).toMatchObject({ status: 1 });
  expect(former.stderr).toContain('HoldLostError');
  expect(await log()).toEqual(['start 1-users', ...sequential('1-users')]);
});

it('with `once` instead, a reset is not migrated, and two versions migrate concurrently', async () => {
  const once = (name: string) => ({ "mutex('migrations').run(": `once('${name}', ` });
  await untilReady(start('v1', once('a')));
  await resetDatabase();
  await untilReady(start('v1', once('a')));
  expect(await log()).toEqual([]);

  await pause('1-users');
  start('v1', once('v1'));
  await untilBlocked(1);
  start('v2', once('v2'));
  await untilBlocked(2);
  expect(await log()).toEqual(['start 1-users', 'start 1-users']);
});
