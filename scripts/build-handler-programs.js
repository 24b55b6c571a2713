// Bundles the code that runs in queue handler processes, and writes it as strings to
// dist/chunks/handler-programs.js.
import { build } from 'esbuild';
import { writeFileSync } from 'node:fs';

/** @param {string} name */
async function bundle(name) {
  const { outputFiles } = await build({
    absWorkingDir: process.cwd(),
    entryPoints: [`src/queue/worker/processes/child/${name}.ts`],
    write: false,
    bundle: true,
    platform: 'node',
    format: 'cjs',
    target: 'node26',
    // The wrapper avoids global declarations, and lets the code run as either CommonJS or an ES module.
    banner: { js: '((require) => {' },
    footer: { js: '})(process.getBuiltinModule);' },
    logLevel: 'warning',
  });
  return outputFiles.map(({ text }) => text).join('');
}

const programs = { main: await bundle('main'), watchdog: await bundle('watchdog') };
writeFileSync(
  'dist/chunks/handler-programs.js',
  `export const programs = ${JSON.stringify(programs, null, 2)};\n`,
);
