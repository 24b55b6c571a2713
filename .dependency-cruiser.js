// The import rules of `src`. docs/internals/architecture.md explains the layers.

const primitives = ['lock', 'election', 'barrier', 'queue', 'membership', 'config', 'counter', 'rate'];
const foundation = ['hold', 'line', 'session', 'store', 'base'];
const roots = ['connect.ts', 'first-answer.ts', 'conclave.ts', 'deprecated.ts', 'primitives.ts'];
const library = [...roots, ...primitives, ...foundation];

/** The layers and single files that each layer may import besides itself. */
const layers = {
  base: [],
  store: ['base'],
  memory: ['store', 'base'],
  etcd: ['store', 'base'],
  server: ['memory', 'etcd', 'store', 'base'],
  session: ['store', 'base'],
  thread: ['session', 'etcd', 'store', 'base'],
  line: ['session', 'store', 'base'],
  hold: ['line', 'session', 'store', 'base'],
  ...Object.fromEntries(primitives.map((primitive) => [primitive, foundation])),
  shutdown: ['hold', 'base'],
  'deprecated.ts': primitives,
  'primitives.ts': [...primitives, ...foundation],
  'conclave.ts': ['primitives.ts', 'shutdown', ...foundation],
  'first-answer.ts': ['conclave.ts', ...foundation],
  'connect.ts': ['first-answer.ts', 'conclave.ts', 'memory', 'etcd', 'thread', ...foundation],
  'index.ts': [...library, 'shutdown', 'etcd'],
  nestjs: ['index.ts', 'queue/read/list-queues.ts', 'shutdown', 'base'],
  overview: ['conclave.ts', 'primitives.ts', ...primitives, ...foundation],
  ui: ['overview', 'index.ts', ...foundation],
  otel: ['index.ts', 'base'],
  'node-cron': ['conclave.ts', ...foundation],
  outbox: ['queue', 'election', ...foundation],
  testing: ['index.ts', ...library, 'memory', 'etcd', 'server'],
  cli: [
    'index.ts',
    'base/etcd-versions.ts',
    'base/did-you-mean.ts',
    'base/format.ts',
    'base/quota.ts',
    'etcd/pem.ts',
    'etcd/tls.ts',
    'store/request/rejections.ts',
    'server',
    'overview',
    'ui',
  ],
};

const src = (...paths) => `^src/(${paths.join('|')})(/|$)`;
const npm = (...names) => `node_modules/(${names.join('|')})/`;

export default {
  forbidden: [
    ...Object.entries(layers).map(([layer, allowed]) => ({
      name: 'layers',
      comment: `${layer} may import only ${['itself', ...allowed].join(', ')}.`,
      from: { path: src(layer) },
      to: { pathNot: [src(layer, ...allowed), 'node_modules/'], dependencyTypesNot: ['core'] },
    })),
    {
      name: 'no-packages-in-base',
      comment: 'Every entry point loads base. Import the package in a higher layer.',
      from: { path: src('base') },
      to: { path: 'node_modules/' },
    },
    {
      name: 'unknown-layer',
      comment: 'Add the new layer to .dependency-cruiser.js.',
      from: { pathNot: src(...Object.keys(layers)) },
      to: {},
    },
    {
      name: 'no-cycles',
      comment: 'Move what these modules share into a module of its own. Type imports count too.',
      from: {},
      to: { circular: true },
    },
    {
      name: 'lazy-layers',
      comment: 'Most runs do not need this layer. Load it with import(), or use `import type`.',
      from: { path: src('connect.ts', 'cli') },
      to: {
        path: src('thread', 'server', 'overview', 'ui'),
        dynamic: false,
        dependencyTypesNot: ['type-only'],
      },
    },
    {
      name: 'no-second-copy',
      comment: 'Under tsx, import() loads a second copy of every module that it reaches. Import statically.',
      from: { pathNot: src('cli') },
      to: { dynamic: true, path: '^src/', pathNot: [src('thread/launcher.ts'), '\\.d\\.ts$'] },
    },
    {
      name: 'self-contained-launcher',
      comment: 'The launcher is loaded with import(). Pass it what it needs as arguments.',
      from: { path: src('thread/launcher.ts') },
      to: { path: '^src/', dependencyTypesNot: ['type-only'] },
    },
    ...Object.entries({
      etcd: ['etcd3', '@grpc', '@protobufjs', 'protobufjs'],
      nestjs: ['@nestjs'],
      otel: ['@opentelemetry'],
      'node-cron': ['node-cron'],
    }).map(([layer, packages]) => ({
      name: 'confined-packages',
      comment: `This package is optional or slow to load, so only src/${layer} may import it.`,
      from: { pathNot: src(layer) },
      to: { path: npm(...packages) },
    })),
  ].map((rule) => ({ severity: 'error', ...rule })),
  options: {
    doNotFollow: { path: '^(?!src/)' },
    tsConfig: { fileName: 'tsconfig.json' },
    tsPreCompilationDeps: true,
    skipAnalysisNotInRules: true,
    enhancedResolveOptions: { exportsFields: ['exports'], conditionNames: ['types', 'import', 'default'] },
  },
};
