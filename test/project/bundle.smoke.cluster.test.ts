import { build, type Format } from 'esbuild';
import { cpSync, mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { type Server, startServer } from '../support/rig/server.js';
import { Consumer } from './consumer.js';
import { root } from './program.js';

const program = `
  import { connect } from 'conclave';

  async function main() {
    const conclave = await connect(process.argv[2]);
    await conclave.mutex('orders/42').run((hold) => console.log(typeof hold.fencingToken));
    await conclave.store.maintenance.status().catch((error) => console.log(error.code, error.message));
    await conclave.close();
  }
  void main();
`;

/** A folder that contains only the bundle, so any file that the bundle reads at run time is missing. */
const consumer = new Consumer();
let server: Server;

beforeAll(async () => {
  server = await startServer();
});

afterAll(async () => {
  consumer.remove();
  await server.dispose();
});

it.each<[Format, string]>([
  ['esm', 'bundle.mjs'],
  ['cjs', 'bundle.cjs'],
])(
  'a single-file bundle (%s) acquires a lock on etcd, and explains what administrative calls require',
  async (format, name) => {
    await build({
      stdin: { contents: program, resolveDir: root },
      alias: { conclave: join(root, 'dist/index.js') },
      bundle: true,
      platform: 'node',
      format,
      outfile: join(consumer.folder, name),
      logLevel: 'silent',
    });
    const printed = await consumer.node(name, server.endpoints[0]!);
    expect(printed).toMatch(/^bigint\nUNSUPPORTED .*--external:etcd3/);
  },
);

// File tracers, such as the one behind Next.js's standalone output, copy etcd3 without its .proto files.
it('a process survives an administrative call when the installed etcd3 throws while it loads', async () => {
  const traced = join(consumer.folder, 'traced');
  const installed = (path: string): string => join(traced, 'node_modules', path);
  mkdirSync(installed('etcd3/lib'), { recursive: true });
  writeFileSync(
    installed('etcd3/lib/connection-pool.js'),
    "throw new Error('no rpc.proto'); exports.ConnectionPool = 0;",
  );
  for (const name of ['dist', 'package.json'])
    cpSync(join(root, name), installed(`conclave/${name}`), { recursive: true });
  for (const name of ['async-mutex', 'croner', 'p-retry', 'is-network-error'])
    cpSync(join(root, 'node_modules', name), installed(name), { recursive: true });
  writeFileSync(join(traced, 'main.mjs'), program);

  const printed = await consumer.node('traced/main.mjs', server.endpoints[0]!);

  expect(printed).toMatch(/^bigint\nUNSUPPORTED .*no rpc\.proto/);
});
