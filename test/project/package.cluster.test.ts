import { existsSync, mkdirSync, readFileSync, rmSync, symlinkSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { build } from 'esbuild';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { fromNpm } from '../support/rig/packages.js';
import { Consumer, type Tarball } from './consumer.js';
import { document, manual } from './documents.js';
import { deadLinks, relativeLinks } from './links.js';
import { root, run } from './program.js';

/** A project that installs and uses the packed package, as a user would. */
const consumer = new Consumer();
let tarball: Tarball;
let packed: string[] = [];

beforeAll(async () => {
  tarball = await consumer.installPacked();
  packed = tarball.files.map(({ path }) => path);
}, 180_000);

afterAll(() => consumer.remove());

const nameClash =
  'The bundler renames a declaration whose name is used twice. Rename the internal one. ' +
  'If the other is an import, import its whole module, because the bundler drops aliases';

function readPacked(path: string): string {
  return readFileSync(join(consumer.folder, 'node_modules/conclave', path), 'utf8');
}

describe('the tarball', () => {
  it('contains only the library, the manual, examples, deployment files and top-level documents', () => {
    const documents = ['LICENSE', 'README.md', 'CHANGELOG.md', 'CONTRIBUTING.md'];
    expect(packed).toEqual(expect.arrayContaining([...documents, 'dist/index.js', 'docs/guide/locks.md']));
    const folders = /^(dist|deploy|docs|examples)\//;
    expect(packed.filter((path) => !folders.test(path))).toEqual([...documents, 'package.json'].sort());
    expect(packed.filter((path) => /\.test\./.test(path))).toEqual([]);
  });

  it('has the entry files and a few chunks, with source maps and declarations', () => {
    const integrations = ['nestjs', 'node-cron', 'otel', 'outbox'].map((name) => `integrations/${name}/`);
    const entryPoints = ['', 'testing/', 'dashboard/ui/', ...integrations];
    const chunks = ['dashboard', 'dev-server', 'errors', 'primitives', 'store'];
    const generated = ['handler-programs', 'page-files', 'rolldown-runtime'];
    const modules = [
      ...entryPoints.map((folder) => `${folder}index`),
      ...['cli/main', 'client/thread/launcher', 'client/thread/main'],
      ...[...chunks, ...generated].map((name) => `chunks/${name}`),
    ];
    const files = packed.filter((path) => path.startsWith('dist/') && !/\.(d\.ts|js\.map)$/.test(path));
    expect(files.sort()).toEqual(modules.map((name) => `dist/${name}.js`).sort());
  });

  // A module in two chunks would have two copies of its classes and its state.
  it('contains each source once, in the source map of its chunk', () => {
    const sources = packed
      .filter((path) => path.endsWith('.map'))
      .flatMap((path) => {
        const map = JSON.parse(readPacked(path)) as { sources: string[]; sourcesContent: string[] };
        return map.sources.map((name, i) => [join(dirname(path), name), map.sourcesContent[i]] as const);
      });
    const paths = sources.map(([path]) => path);
    expect(paths).toContain('src/lock/mutex.ts');
    expect(paths).toEqual([...new Set(paths)]);
    for (const [path, text] of sources) expect(text, path).toBe(readFileSync(join(root, path), 'utf8'));
  });

  it('keeps the name of every class', () => {
    const code = packed.filter((path) => /^dist\/.*\.js$/.test(path)).map(readPacked);
    const renamed = code.join('\n').match(/^(var \w+\$\d+ = class|class \w+\$\d+)\b/gm);
    expect(renamed, nameClash).toBeNull();
  });

  it('has no `using` declaration, which the file tracer of Next.js cannot parse', () => {
    const scripts = packed.filter((path) => /^dist\/.*\.js$/.test(path));
    expect(scripts.filter((path) => /^\s*(await )?using \w+ =/m.test(readPacked(path)))).toEqual([]);
  });

  it('keeps the name of every public function', async () => {
    const program = `
      for (const entry of ['', '/testing', '/ui', '/outbox'])
        for (const value of Object.values(await import('conclave' + entry))) console.log(value.name);`;
    consumer.write('names.mjs', program);
    const names = await consumer.node('names.mjs');
    expect(names.match(/.*\$.*/g), nameClash).toBeNull();
    expect(names).toContain('\nconnect\n');
  });

  it('has a manual that links only to files in the package', () => {
    const folder = join(consumer.folder, 'node_modules/conclave');
    const pages = [...manual(folder), document('CHANGELOG.md', folder), document('deploy/README.md', folder)];
    expect(relativeLinks(pages[0]!).length).toBeGreaterThan(20);
    const isPacked = (path: string): boolean => packed.some((each) => `${each}/`.startsWith(`${path}/`));
    expect(deadLinks(pages, isPacked)).toEqual([]);
  });

  // `--force` only keeps npm from checking whether this version is already published.
  it('passes npm publish --dry-run without corrections', { timeout: 60_000 }, async () => {
    const publish = 'npm publish --dry-run --ignore-scripts --force 2>&1';
    const output = await run('sh', ['-c', publish], { cwd: root, timeoutMs: 60_000 });
    const warnings = output.split('\n').filter((line) => line.startsWith('npm warn'));
    const expected = /using --force|requires you to be logged in/;
    expect(warnings.filter((line) => !expected.test(line))).toEqual([]);
    expect(output).toContain('+ conclave@');
  });
});

describe('a TypeScript consumer that type-checks its libraries', () => {
  const program = `
    import { connect, type Hold } from 'conclave';
    export { World } from 'conclave/testing';

    export async function work(): Promise<bigint> {
      await using conclave = await connect('memory:');
      await using hold: Hold = await conclave.mutex('orders/42').acquire({ timeoutMs: 5_000 });
      const disposable: AsyncDisposable = hold;
      const signal: AbortSignal = hold.signal;
      return signal.aborted || disposable !== hold ? 0n : hold.fencingToken;
    }

    export const done: Promise<string> = connect({ endpoints: ['http://127.0.0.1:2379'] }).then(async (conclave) =>
      conclave.mutex('orders/42').run(async (hold) => hold.key, { signal: new AbortController().signal }),
    );
  `;

  // Node's types declare `AsyncDisposable`. With the browser's types, the package has to provide it.
  it.each([
    ['with the types of Node', ['ES2022'], ['node']],
    ['with the types of a browser', ['ES2022', 'DOM'], []],
  ])('compiles %s', { timeout: 60_000 }, async (_, lib, types) => {
    await compile('program.mts', program, { module: 'nodenext', lib, types });
  });

  it.each([
    ['as TypeScript finds them', { module: 'commonjs' }],
    ['as Node 10 found them', { module: 'commonjs', moduleResolution: 'node10', ignoreDeprecations: '6.0' }],
  ])('compiles to working CommonJS, with packages resolved %s', { timeout: 60_000 }, async (_, options) => {
    const text = `
      import { connect, type Conclave } from 'conclave';
      import { type ClientOptions, World } from 'conclave/testing';
      const options: ClientOptions = {};
      void World.open().then(async (world) => {
        const clients: Conclave[] = [await world.client(options), await connect('memory:')];
        for (const client of clients) await client.mutex('a').run(async ({ key }) => console.log(key.slice(0, 16)));
        await Promise.all(clients.map((client) => client.close()));
      });
    `;
    await compile('program.ts', text, { ...options, types: ['node'], skipLibCheck: true });
    expect(await consumer.node('program.js')).toBe('conclave/lock/a/\n'.repeat(2));
  });

  async function compile(
    name: string,
    text: string,
    options: Readonly<Record<string, unknown>>,
  ): Promise<void> {
    // TypeScript 7 has dropped the resolution of Node 10.
    const tools = options['moduleResolution'] === 'node10' ? await fromNpm('typescript@6') : root;
    useOurNodeTypes();
    const compilerOptions = { ...strictest, ...options };
    consumer.write('tsconfig.json', JSON.stringify({ compilerOptions, files: [name] }));
    consumer.write(name, text);
    await consumer.run(process.execPath, [join(tools, 'node_modules/typescript/bin/tsc'), '-p', '.'], 60_000);
  }

  const strictest = {
    target: 'ES2022',
    strict: true,
    exactOptionalPropertyTypes: true,
    skipLibCheck: false,
  };

  /** Links the types of the oldest supported Node version, replacing any that a dependency installed. */
  function useOurNodeTypes(): void {
    const location = join(consumer.folder, 'node_modules/@types/node');
    rmSync(location, { recursive: true, force: true });
    mkdirSync(dirname(location), { recursive: true });
    symlinkSync(join(root, 'node_modules/@types/node'), location);
  }
});

describe('the installed package', () => {
  it("runs the README's first program", async () => {
    await consumer.runFirstProgram();
  });

  it('provides a CLI that prints its help', async () => {
    expect(await consumer.npx('conclave', '--help')).toContain('lock');
  });

  it('names its methods in a stack trace, and their sources with --enable-source-maps', async () => {
    const program = `
      import { connect } from 'conclave';
      const conclave = await connect('memory:');
      try { conclave.mutex(''); } catch (error) { console.log(error.stack); }
      await conclave.close();`;
    consumer.write('stack.mjs', program);
    expect(await consumer.node('stack.mjs')).toContain('at Conclave.mutex (');

    const mapped = await consumer.node('--enable-source-maps', 'stack.mjs');
    const [, path = '', line] = /at Conclave\.mutex \(.*\/conclave\/(src\/.*\.ts):(\d+)/.exec(mapped) ?? [];
    expect(readFileSync(join(root, path), 'utf8').split('\n')[Number(line) - 1]).toContain('new Mutex(');
  });

  it('does not load etcd3, gRPC or a cron parser before it needs them', async () => {
    const loaded = await filesLoadedBy('conclave');
    expect(loaded.some((path) => path.includes('/conclave/dist/index.js'))).toBe(true);
    expect(loaded.filter((path) => lazyDependencies.test(path))).toEqual([]);
  });

  it('does not load its other entry points, or install their peer dependencies', async () => {
    const own = (await filesLoadedBy('conclave')).flatMap((path) => path.split('/conclave/dist/')[1] ?? []);
    expect(own.sort()).toEqual([
      'chunks/errors.js',
      'chunks/primitives.js',
      'chunks/rolldown-runtime.js',
      'chunks/store.js',
      'index.js',
    ]);
    const sources = ['errors', 'primitives', 'store'].flatMap(
      (name) => (JSON.parse(readPacked(`dist/chunks/${name}.js.map`)) as { sources: string[] }).sources,
    );
    const others = /\/src\/(dashboard|integrations|client\/thread|dev-server|cli|testing)\//;
    expect(sources.filter((path) => others.test(path))).toEqual([]);
    const peers = ['@opentelemetry', '@nestjs', 'node-cron', 'preact'];
    expect(peers.filter((name) => existsSync(join(consumer.folder, 'node_modules', name)))).toEqual([]);
  });

  it('serves the dashboard, including from a bundle', async () => {
    const program = `
      import { connect } from 'conclave';
      import { createUi } from 'conclave/ui';
      connect('memory:').then(async (conclave) => {
        const response = await createUi(conclave).fetch(new Request('http://localhost/'));
        console.log(await response.text());
      });`;
    consumer.write('page.mjs', program);
    const files = { absWorkingDir: consumer.folder, entryPoints: ['page.mjs'], outfile: 'page.cjs' };
    await build({ ...files, bundle: true, platform: 'node', logLevel: 'error' });
    for (const file of ['page.mjs', 'page.cjs'])
      expect(await consumer.node(file)).toContain('<title>Conclave');
  });

  it('adds only its errors to the bundle of a handler that imports nothing else', async () => {
    consumer.write('handler.mjs', "export { FailJob, HoldLostError, isConclaveError } from 'conclave';");
    const files = { absWorkingDir: consumer.folder, entryPoints: ['handler.mjs'], outfile: 'handler.cjs' };
    const { metafile } = await build({ ...files, bundle: true, platform: 'node', metafile: true });
    const inputs = Object.keys(metafile.outputs['handler.cjs']!.inputs);
    expect(inputs.flatMap((path) => path.split('/dist/chunks/')[1] ?? [])).toEqual(['errors.js']);
  });

  it('is checked by a load tracker that sees both ES modules and CommonJS', async () => {
    const loaded = await filesLoadedBy('etcd3');
    expect(loaded.some((path) => path.includes('/node_modules/etcd3/'))).toBe(true);
    expect(loaded.some((path) => path.includes('/node_modules/@grpc/'))).toBe(true);
  });

  it('loads the cron parser only for a cron schedule', async () => {
    const schedule = (when: string): string => `
      import { connect } from 'conclave';
      const conclave = await connect('memory:');
      await conclave.queue('q').schedule('s', ${when}, 'x');
      await conclave.close();`;
    const isParser = (path: string): boolean => path.includes('/node_modules/croner/');
    expect((await filesLoadedWhile(schedule('{ everyMs: 5_000 }'))).some(isParser)).toBe(false);
    expect((await filesLoadedWhile(schedule("{ cron: '* * * * *' }"))).some(isParser)).toBe(true);
  });

  const lazyDependencies = /\/node_modules\/(etcd3|@grpc|@?protobufjs|croner|cron-parser|cron)\//;

  /**
   * Lists the files that an import loads: ES modules through a loader hook, and CommonJS modules from
   * `require.cache`.
   */
  function filesLoadedBy(specifier: string): Promise<string[]> {
    return filesLoadedWhile(`await import('${specifier}');`);
  }

  async function filesLoadedWhile(program: string): Promise<string[]> {
    consumer.write('hooks.mjs', hooks);
    consumer.write(
      'watch.mjs',
      "import { register } from 'node:module'; register('./hooks.mjs', import.meta.url);",
    );
    consumer.write('probe.mjs', `${program}\n${printCommonJs}`);
    consumer.write('loaded.txt', '');
    const commonJs = await consumer.node('--import', './watch.mjs', 'probe.mjs');
    return [
      ...readFileSync(join(consumer.folder, 'loaded.txt'), 'utf8').split('\n'),
      ...commonJs.split('\n'),
    ];
  }

  const hooks = `
    import { appendFileSync } from 'node:fs';
    export async function load(url, context, next) {
      appendFileSync('loaded.txt', url + '\\n');
      return next(url, context);
    }
  `;
  const printCommonJs = `
    const { createRequire } = await import('node:module');
    console.log(Object.keys(createRequire(import.meta.url).cache).join('\\n'));
  `;
});
