// The import rules of `src`. docs/internals/architecture.md explains the layers.

const within = (folder, names) => names.map((name) => `${folder}/${name}`);
const sharedState = within('shared-state', ['membership', 'config', 'counter', 'rate']);
const primitives = ['election', 'barrier', 'once', 'queue', ...sharedState];
/** Each of these may import only the earlier ones. */
const foundation = [
  'base',
  'store',
  ...within('core', ['session', 'wait-queue', 'context', 'commit', 'hold', 'rate-tokens']),
  'lock',
];
const library = ['client', ...primitives, ...foundation];
/** Only the queue knows its keys. The dashboard and the CLI get plain data from this file. */
const queueData = 'queue/read/index.ts';

/** The layers and single files that each layer may import besides itself. */
const layers = {
  ...Object.fromEntries(foundation.map((layer, index) => [layer, foundation.slice(0, index)])),
  ...Object.fromEntries(primitives.map((primitive) => [primitive, foundation])),
  'transport/memory': ['store', 'base'],
  'transport/etcd': ['store', 'base'],
  'dev-server': ['transport', 'store', 'base'],
  client: ['transport', ...primitives, ...foundation],
  'client/thread': ['core/session', 'transport/etcd', 'store', 'base'],
  'client/shutdown': ['core/context', 'core/session/stop-sequence.ts', 'base'],
  'index.ts': [...library, 'transport/etcd'],
  'integrations/nestjs': [
    'index.ts',
    'queue/read/list-queues.ts',
    'client/shutdown',
    ...within('core/session', ['stop-sequence.ts', 'tasks.ts']),
    'base',
  ],
  'integrations/otel': ['index.ts', 'base'],
  'integrations/node-cron': ['client/conclave.ts', ...foundation],
  'integrations/outbox': ['queue', 'election', ...foundation],
  'dashboard/overview': [...library.filter((layer) => layer !== 'queue'), queueData],
  'dashboard/ui': ['dashboard/overview', queueData, 'index.ts', ...foundation],
  testing: ['index.ts', ...library, 'transport', 'dev-server'],
  cli: [
    'index.ts',
    'base/bytes.ts',
    'base/cancellation.ts',
    'base/etcd-versions.ts',
    'base/did-you-mean.ts',
    'base/format.ts',
    'base/json.ts',
    'base/keys.ts',
    'base/kill-windows-tree.ts',
    'base/lookalikes.ts',
    'base/namespace-warning.ts',
    'base/numbers.ts',
    'base/pasted-text.ts',
    'base/process-signals.ts',
    'base/quota.ts',
    'base/read-up-to.ts',
    'base/thrown.ts',
    'base/wait.ts',
    'core/wait-queue/rules.ts',
    'queue/queue.ts',
    queueData,
    'transport/etcd/address.ts',
    'transport/etcd/dial.ts',
    'transport/etcd/pem.ts',
    'transport/etcd/tls.ts',
    'store/compactor.ts',
    ...within('store/read', ['read-sliced.ts', 'scan.ts', 'skip-scan.ts']),
    ...within('store/request', ['outcome.ts', 'rejections.ts']),
    'dev-server',
    'dashboard',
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
      from: { path: src('client/connect.ts', 'cli') },
      to: {
        path: src('client/thread', 'dev-server', 'dashboard'),
        dynamic: false,
        dependencyTypesNot: ['type-only'],
      },
    },
    {
      name: 'no-second-copy',
      comment: 'Under tsx, import() loads a second copy of every module that it reaches. Import statically.',
      from: { pathNot: src('cli') },
      to: { dynamic: true, path: '^src/', pathNot: [src('client/thread/launcher.ts'), '\\.d\\.ts$'] },
    },
    {
      name: 'self-contained-launcher',
      comment: 'The launcher is loaded with import(). Pass it what it needs as arguments.',
      from: { path: src('client/thread/launcher.ts') },
      to: { path: '^src/', dependencyTypesNot: ['type-only'] },
    },
    ...Object.entries({
      'transport/etcd': ['etcd3', '@grpc', '@protobufjs', 'protobufjs'],
      'dev-server': ['@bufbuild'],
      'integrations/nestjs': ['@nestjs'],
      'integrations/otel': ['@opentelemetry'],
      'integrations/node-cron': ['node-cron'],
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
