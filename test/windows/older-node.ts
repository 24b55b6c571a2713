// conda-forge has no current Node for Windows. These steps make up for that inside the check, so that nothing else has
// to avoid a feature of Node 26.
import { readFileSync, writeFileSync } from 'node:fs';
import { createRequire } from 'node:module';
import { join } from 'node:path';
import { build, transformSync } from 'esbuild';
import { root, run } from '../project/program.js';
import { fromNpm } from '../support/rig/packages.js';

export const nodeVersion = '22';

type Compat = (options: { targets: { node: string }; modules: string }) => { list: string[] };

/** Writes a script for `--require` that adds what this version lacks. It is one file, because every process loads it. */
export async function writePolyfills(outfile: string): Promise<void> {
  const libraries = await fromNpm('core-js@3.52', 'core-js-compat@3.52', 'temporal-polyfill@1');
  const compat = createRequire(join(libraries, 'index.js'))('core-js-compat') as Compat;
  const { list } = compat({ targets: { node: nodeVersion }, modules: 'core-js/es' });
  const modules = [
    join(root, 'test/windows/node-apis.js'),
    ...list.map((name) => `core-js/modules/${name}.js`),
    'temporal-polyfill/global',
  ];
  const contents = modules.map((name) => `import ${JSON.stringify(name)};`).join('\n');
  await build({
    stdin: { contents, resolveDir: libraries },
    bundle: true,
    platform: 'node',
    ignoreAnnotations: true, // package.json declares that its files have no side effects
    outfile,
  });
}

/** Compiles `using` away where neither tsconfig.build.json nor vitest does: in JavaScript files and handler programs. */
export async function lowerSyntax(clone: string): Promise<void> {
  const target = `node${nodeVersion}`;
  const edit = (file: string, change: (text: string) => string): void =>
    writeFileSync(join(clone, file), change(readFileSync(join(clone, file), 'utf8')));

  edit('scripts/build-handler-programs.js', (text) => text.replace('node26', target));
  const scripts = await run('git', ['grep', '-lE', '^ *(await )?using ', '--', '*.js'], { cwd: clone });
  for (const file of scripts.trim().split('\n')) edit(file, (text) => transformSync(text, { target }).code);
}
