// Bundles tsc's output in `.modules` into `dist`. Node loads a few large modules much faster than hundreds of
// small ones. This uses Rolldown because esbuild renames classes, or with `keepNames` slows down every closure.
import { chmodSync, readFileSync } from 'node:fs';
import { relative, resolve, sep } from 'node:path';
import { build } from 'rolldown';
import { writeDeclarations } from './declarations.js';

/** @type {{ exports: Record<string, string | { default: string }> }} */
const manifest = JSON.parse(readFileSync('package.json', 'utf8'));
const publicEntries = Object.values(manifest.exports).flatMap((target) =>
  typeof target === 'string' ? [] : target.default.replace(/^\.\/dist\/|\.js$/g, ''),
);
// The launcher finds the thread's program by its own path.
const entries = [...publicEntries, 'cli/main', 'client/thread/main', 'client/thread/launcher'];

/** Each chunk has the matching modules and their imports, except the modules of an earlier chunk. */
const chunks = {
  errors: /^base\/(errors|fail-job)\.js$/, // lets a user's bundler include only these
  store: /^(transport\/etcd\/transport|core\/session\/renewer|base\/clock-offset)\.js$/, // all that the keep-alive thread loads
  primitives: /^client\/connect\.js$/,
  'dev-server': /^dev-server\//,
  dashboard: /^dashboard\/(overview\/open-overview\.js$|ui\/(?!index\.js))/,
};

await build({
  input: Object.fromEntries(entries.map((name) => [name, resolve(`.modules/${name}.js`)])),
  platform: 'node',
  external: (specifier, importer, isResolved) =>
    importer !== undefined && !isResolved && !specifier.startsWith('.'),
  preserveEntrySignatures: 'strict',
  plugins: [
    {
      name: 'tsc-source-maps',
      load: (path) => ({ code: readFileSync(path, 'utf8'), map: readFileSync(`${path}.map`, 'utf8') }),
    },
  ],
  output: {
    dir: 'dist',
    chunkFileNames: 'chunks/[name].js',
    codeSplitting: {
      groups: Object.entries(chunks).map(([name, pattern]) => ({
        name,
        test: (path) => pattern.test(relative('.modules', path).replaceAll(sep, '/')),
      })),
    },
    sourcemap: true,
    minify: false,
    minifyInternalExports: false,
    comments: { jsdoc: false }, // the declarations and the source maps have them
  },
});
chmodSync('dist/cli/main.js', 0o755);
writeDeclarations(publicEntries);
