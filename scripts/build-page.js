// Bundles the browser assets of the `conclave ui` dashboard into dist/chunks/page-files.js.
import { build } from 'esbuild';
import { readFileSync, writeFileSync } from 'node:fs';
import { basename, join } from 'node:path';

/** @param {string} path relative to the project root */
const at = (path) => join(import.meta.dirname, '..', path);

/** @param {string} name a bundled package */
const licenseComment = (name) =>
  `/* With ${name}:\n${readFileSync(at(`node_modules/${name}/LICENSE`), 'utf8')}*/`;

const { outputFiles } = await build({
  entryPoints: [at('src/dashboard/ui/page/app.tsx'), at('src/dashboard/ui/page/style.css')],
  outdir: at('dist/dashboard/ui'),
  write: false,
  bundle: true,
  minify: true,
  format: 'iife',
  target: ['chrome118', 'firefox118', 'safari17.4'],
  tsconfig: at('src/dashboard/ui/page/tsconfig.json'),
  // The page is in English, and uPlot throws on load if the browser reports a tag such as `en-US@posix`.
  define: { navigator: JSON.stringify({ language: 'en' }) },
  // The licenses of the bundled packages must be included in every copy.
  banner: { js: ['preact', 'uplot'].map(licenseComment).join('\n') },
  logLevel: 'warning',
});
const files = {
  'index.html': readFileSync(at('src/dashboard/ui/page/index.html'), 'utf8'),
  ...Object.fromEntries(outputFiles.map(({ path, text }) => [basename(path), text])),
};
writeFileSync(
  at('dist/chunks/page-files.js'),
  `export const pageFiles = ${JSON.stringify(files, null, 2)};\n`,
);
