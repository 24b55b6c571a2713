import { mkdirSync, readFileSync, rmSync, symlinkSync } from 'node:fs';
import { delimiter, join } from 'node:path';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { Cluster } from '../support/rig/cluster.js';
import { Consumer } from './consumer.js';
import { root, run } from './program.js';
import { snippetsOf } from './snippets.js';

const page = readFileSync(join(root, 'docs/guide/tooling.md'), 'utf8');

/** A NestJS-style service. Its test follows. */
const service = `
  import { connect, type Conclave } from 'conclave';

  export class OrdersService {
    private conclave!: Conclave;

    async onModuleInit(): Promise<void> {
      this.conclave = await connect(process.env.ETCD!);
    }

    async onModuleDestroy(): Promise<void> {
      await this.conclave.close();
    }

    async pay(order: string): Promise<string> {
      await this.conclave.queue('reports').schedule('daily', { cron: '0 3 * * *' }, 'sales');
      return this.conclave.mutex(order).run(async (hold) => hold.key);
    }
  }
`;
const serviceTest = `
  import { OrdersService } from './orders.service';

  describe('OrdersService', () => {
    it('pays under a lock', async () => {
      const service = new OrdersService();
      await service.onModuleInit();
      expect(await service.pay('7')).toContain('conclave/lock/7/');
      await service.onModuleDestroy();
    });
  });
`;
const program = `
  import { connect } from 'conclave';

  async function main() {
    const conclave = await connect(process.env.ETCD);
    await conclave.queue('reports').schedule('daily', { cron: '0 3 * * *' }, 'sales');
    await conclave.mutex('7').run(async (hold) => console.log(typeof hold.fencingToken));
    const status = await conclave.store.maintenance.status().catch((error) => error);
    console.log(status.code ?? 'status');
    await conclave.close();
  }
  void main();
`;

const consumer = new Consumer();
/** An empty folder for running bundles, so any file that they read at run time is missing. */
const elsewhere = new Consumer();
let cluster: Cluster;

beforeAll(async () => {
  // ts-jest needs the API of TypeScript 6.
  const others = ['jest@30', 'ts-jest@29', 'typescript@6', '@types/jest@30', '@vercel/ncc@0.45'];
  const starting = Cluster.start();
  await consumer.installPacked('--legacy-peer-deps', ...others);
  cluster = await starting;
  const nodeTypes = join(consumer.folder, 'node_modules/@types/node');
  rmSync(nodeTypes, { recursive: true, force: true });
  symlinkSync(join(root, 'node_modules/@types/node'), nodeTypes);
  mkdirSync(join(consumer.folder, 'src'));
  consumer.write('src/orders.service.ts', service);
  consumer.write('src/orders.service.spec.ts', serviceTest);
  consumer.write('main.js', program);
}, 300_000);

afterAll(async () => {
  consumer.remove();
  elsewhere.remove();
  await cluster.dispose();
});

/** Runs a command from the guide. Tools that the consumer project lacks come from this repository. */
function command(line: string): Promise<string> {
  const folders = [consumer.folder, root].map((folder) => join(folder, 'node_modules/.bin'));
  const path = [...folders, process.env['PATH']].join(delimiter);
  const env = { PATH: path, ETCD: cluster.endpoints[0]! };
  return run('sh', ['-c', `${line.replace(/^npx /, '')} 2>&1`], {
    cwd: consumer.folder,
    env,
    timeoutMs: 100_000,
  });
}

const commands = snippetsOf('', page).flatMap(({ code }) => code.split('\n'));

it('Jest with ts-jest, configured as in NestJS, runs the tests of a service that uses a lock', async () => {
  const [, config = ''] = /```json\n([^]*?)```/.exec(page) ?? [];
  consumer.write('jest.config.json', config);
  const compilerOptions = {
    ...{ module: 'nodenext', moduleResolution: 'nodenext', isolatedModules: true, target: 'ES2023' },
    ...{ emitDecoratorMetadata: true, experimentalDecorators: true },
    ...{ types: ['jest', 'node'], skipLibCheck: true },
  };
  consumer.write('tsconfig.json', JSON.stringify({ compilerOptions }));
  expect(await command('npx jest')).toContain('1 passed, 1 total');
});

it.each(commands.filter((line) => line.includes('vitest')))('%s', async (line) => {
  expect(await command(line)).toMatch(/Tests .*1 passed/);
});

it.each(commands.filter((line) => /--(outfile|out|dir)\b/.test(line)))('%s', async (line) => {
  await command(line);
  const [, folder = ''] = /--(?:outfile|out|dir)[ =](\w+)/.exec(line) ?? [];
  const isSelfContained = !line.includes('--external:etcd3');
  const location = isSelfContained ? join(elsewhere.folder, folder) : join(consumer.folder, folder);
  if (isSelfContained) await run('cp', ['-r', join(consumer.folder, folder), location], { cwd: root });
  const main = (await run('ls', [location], { cwd: root }))
    .split('\n')
    .find((name) => /^(main|index)\./.test(name));
  const printed = await command(`node ${join(location, main ?? '')}`);
  expect(printed).toBe(`bigint\n${isSelfContained ? 'UNSUPPORTED' : 'status'}\n`);
});
