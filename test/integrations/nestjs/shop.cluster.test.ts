import { cpSync, symlinkSync } from 'node:fs';
import { join, relative } from 'node:path';
import { afterAll, beforeAll, it } from 'vitest';
import { connect } from '../../../src/index.js';
import { ConclaveProgram, until } from '../../cli/conclave-program.js';
import { Consumer } from '../../project/consumer.js';
import { root } from '../../project/program.js';
import { Cluster } from '../../support/rig/cluster.js';
import { installTimeoutMs } from '../../support/rig/packages.js';
import { guardMs } from '../../support/rig/timeouts.js';
import { revokeSessions } from '../../cli/revoke-sessions.js';
import { Ledger } from './ledger.js';
import { installNest } from './packages.js';

const projects = { 11: new Consumer(), 12: new Consumer() };
let cluster: Cluster;

beforeAll(async () => {
  cluster = await Cluster.start();
  const { path } = await projects[11].pack();
  await Promise.all(([11, 12] as const).map((nest) => build(nest, path)));
}, installTimeoutMs);

afterAll(async () => {
  for (const project of Object.values(projects)) project.remove();
  await cluster.dispose();
});

/** Compiles the shop to `main.js` (CommonJS) and `main.mjs`. */
async function build(nest: 11 | 12, tarball: string): Promise<void> {
  const project = projects[nest];
  const { folder } = project;
  const packages = join(await installNest(nest), 'node_modules');
  await project.install('--ignore-scripts', tarball);
  // Creating this link would fail if the package had installed its own copy of Nest.
  symlinkSync(join(packages, '@nestjs'), join(folder, 'node_modules/@nestjs'));
  cpSync(join(root, 'test/integrations/nestjs/shop'), folder, { recursive: true });
  cpSync(join(folder, 'main.ts'), join(folder, 'main.mts'));
  const tsc = [join(packages, 'typescript/bin/tsc'), '--typeRoots', join(packages, '@types')];
  await project.run(process.execPath, tsc, 180_000);
}

class Replica extends ConclaveProgram {
  async url(): Promise<string> {
    await until(() => this.stdout.includes('listening') || this.child.exitCode !== null, 'listens', guardMs);
    await this.printed('listening');
    return /listening on (\S+)/.exec(this.stdout)![1]!;
  }

  /** Pays an order. All orders belong to the same account. */
  async pay(order: string): Promise<number | 'no response'> {
    const request = fetch(`${await this.url()}/account/${order}`, {
      method: 'POST',
      headers: { connection: 'close' },
    });
    return request.then(
      ({ status }) => status,
      () => 'no response',
    );
  }
}

it.concurrent.for([11, 12] as const)(
  'a shop on Nest %i serializes payments, sends every mail and runs its nightly job once while replicas are frozen, killed and stopped',
  { timeout: 240_000 },
  async (nest, { expect }) => {
    using ledger = new Ledger();
    const connection = { endpoints: cluster.endpoints, namespace: `shop-${nest}`, sessionTtlMs: 60_000 };
    await using conclave = await connect(connection);
    const mails = conclave.queue('mails');
    // The nightly job is due while replicas start and stop. It is scheduled here so that a slow start cannot
    // miss it.
    const at = new Date(Date.now() + 8_000);
    const night = `${at.getUTCSeconds()} ${at.getUTCMinutes()} ${at.getUTCHours()} * * *`;
    {
      await using yesterday = await connect(connection);
      await yesterday.queue('cron/shop/nightly').schedule('nightly', { cron: night }, null);
    }
    const settings = { ledger: await ledger.listen(), night, connection };
    const start = (replica: string, main: string, hasHooks: boolean): Replica =>
      new Replica(
        [JSON.stringify({ ...settings, replica, hasHooks })],
        {},
        relative(root, join(projects[nest].folder, 'dist', main)),
      );
    const written = (pattern: string): Promise<void> =>
      until(() => ledger.written(new RegExp(pattern)).length > 0, pattern, guardMs);
    /**
     * Waits until the nightly job is acknowledged. Losing its replica before that would correctly run it
     * again.
     */
    const finishNightlyJob = async (): Promise<void> => {
      const job = `nightly@${at.toISOString().replace(/\d+Z/, '000Z')}`;
      await written(job);
      await conclave.queue('cron/shop/nightly').waitFor(job);
    };
    const wanted: string[] = [];
    const allSent = async (): Promise<void> => {
      for (const mail of wanted) await written(`sent ${mail}$`);
    };
    const pay = async (replica: Replica, order: string): Promise<unknown> => {
      const status = await replica.pay(order);
      if (status === 201) wanted.push(order);
      return status;
    };
    /** Stalls a replica in the middle of a mail and a payment. */
    const occupy = async (
      replica: Replica,
      name: string,
      order: string,
    ): Promise<{ response: Promise<unknown> }> => {
      await allSent();
      ledger.stall(name);
      const offerMail = async (): Promise<boolean> => {
        const mail = `${order}-${wanted.length}`;
        wanted.push(mail);
        await mails.enqueue(mail);
        await written(`sending ${mail}$`);
        return ledger.written(new RegExp(`^${name} sending ${order}-`)).length > 0;
      };
      await until(offerMail, `${name} takes a mail`, guardMs);
      const response = pay(replica, order);
      await written(`paying ${order}`);
      return { response };
    };

    await using a = start('a', 'main.js', true);
    await using b = start('b', 'main.js', true);
    for (const replica of [a, b]) expect((await fetch(`${await replica.url()}/health`)).status).toBe(200);
    const burst = Array.from({ length: 10 }, (_, i) => pay(i % 2 === 0 ? a : b, `rush${i}`));
    expect(new Set(await Promise.all(burst))).toEqual(new Set([201]));

    const frozen = await occupy(b, 'b', 'frozen');
    if (Date.now() > at.getTime() - 2_000) await finishNightlyJob();
    b.child.kill('SIGSTOP');
    await revokeSessions(conclave, b);
    expect(await pay(a, 'meanwhile')).toBe(201);
    await allSent();
    b.child.kill('SIGCONT');
    ledger.resume('b');
    expect(await frozen.response).toBe(500);

    await finishNightlyJob();
    // b must become leader before c, so it has to campaign again before c starts.
    const scheduler = conclave.election('scheduler');
    await until(async () => (await scheduler.candidates()).length === 2, 'b campaigns again', guardMs);
    const killed = await occupy(a, 'a', 'killed');
    a.child.kill('SIGKILL');
    await a.ended;
    await revokeSessions(conclave, a);
    await using c = start('c', 'main.mjs', false);
    expect(await killed.response).toBe('no response');
    expect(await pay(b, 'afterwards')).toBe(201);
    await c.url();

    for (const [name, replica] of Object.entries({ b, c })) {
      await until(
        () => ledger.written(/leads|resigns/).findLast((line) => line.startsWith(name)) === `${name} leads`,
        `${name} leads`,
        guardMs,
      );
      const { response } = await occupy(replica, name, `last-of-${name}`);
      const resigned = (): number => ledger.written(new RegExp(`^${name} resigns`)).length;
      const before = resigned();
      replica.child.kill('SIGTERM');
      await until(() => resigned() > before, `${name} resigns`, guardMs);
      ledger.resume(name);
      expect(await response).toBe(201);
      expect((await replica.ended).stderr).not.toMatch('the database is closed');
      expect(replica.child.signalCode).toBe('SIGTERM');
      expect(ledger.written(new RegExp(`^${name} sent last-of-${name}-`))).toHaveLength(1);
    }
    expect(ledger.written(/^b /).at(-1)).toBe('b closed');
    for await (const left of conclave.list()) expect.unreachable(`${left.name} is still held`);

    // The mail of the last payment is still waiting for the next replica.
    await using d = start('d', 'main.js', false);
    await d.url();
    await allSent();
    expect(ledger.written(/nightly/)).toHaveLength(1);
    expect(ledger.rejected.map(({ action }) => action)).toEqual(['paid frozen']);
    const payments = ledger.written(/ (paying|paid) /);
    for (const [i, line] of payments.entries())
      if (line.includes('paid')) expect(payments[i - 1]).toBe(line.replace('paid', 'paying'));
    expect(ledger.written(/ paid /)).toHaveLength(14);
  },
);
