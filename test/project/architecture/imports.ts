import { posix } from 'node:path';
import type ts from 'typescript';
import { complaint, parse, type Source, syntax, walk } from './source.js';

/** Each folder of `src`, and each file at its root, is a layer. */
type Layers = Readonly<Record<string, readonly string[]>>;

const primitives = ['lock', 'election', 'barrier', 'queue', 'membership', 'config', 'counter', 'rate'];
const foundation = ['hold', 'line', 'session', 'store', 'base'];
const roots = ['connect.ts', 'first-answer.ts', 'conclave.ts', 'deprecated.ts', 'primitives.ts'];
const library = [...roots, ...primitives, ...foundation];

/** The layers and single files that each layer may import besides itself. Every layer must be listed. */
const mayImport: Layers = {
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

/** Layers that most applications never need, and the layers that may load them on demand with `import()`. */
const loadedBy: Layers = {
  thread: ['connect.ts'],
  server: ['cli'],
  overview: ['cli', 'ui'],
  ui: ['cli'],
};

/** Packages that only administration needs. */
const grpcPackages = /^(etcd3|@grpc|@protobufjs|protobufjs)(\/|$)/;

interface Import {
  readonly node: ts.Node;
  readonly specifier: string;
  /**
   * When the module is loaded: with the importer (`value`), when the expression runs (`dynamic`), or never
   * (`type`).
   */
  readonly kind: 'value' | 'type' | 'dynamic';
}

/**
 * Reports imports of a higher layer, a sibling layer or a package reserved for another layer, and import
 * cycles.
 */
export function importViolations(sources: readonly Source[]): string[] {
  const files = sources.map((source) => ({ path: source.path, imports: importsOf(parse(source)) }));
  const arrows = files.flatMap(({ path, imports }) => imports.flatMap((each) => wrong(path, each)));
  const graph = new Map(
    files.map(({ path, imports }) => [path, imports.flatMap((i) => target(path, i) ?? [])]),
  );
  return [...arrows, ...secondCopies(files), ...cycles(graph)];
}

/**
 * Under tsx in a CommonJS project, `import()` loads a second copy of every module that it reaches. The command line is exempt:
 * it always runs as an ES module.
 */
function secondCopies(files: readonly { path: string; imports: readonly Import[] }[]): string[] {
  const loadsOthers = new Set(
    files
      .filter(({ path, imports }) =>
        imports.some((each) => each.kind !== 'type' && target(path, each) !== undefined),
      )
      .map(({ path }) => path),
  );
  return files
    .filter(({ path }) => layerOf(path) !== 'cli')
    .flatMap(({ path, imports }) =>
      imports
        .filter((each) => each.kind === 'dynamic' && loadsOthers.has(target(path, each) ?? ''))
        .map(({ node, specifier }) =>
          complaint(node, `${specifier} imports other modules of src: import it statically`),
        ),
    );
}

function importsOf(file: ts.SourceFile): Import[] {
  const found: Import[] = [];
  walk(file, (node) => {
    const specifier = specifierOf(node);
    if (specifier !== undefined) found.push({ node, specifier, kind: kindOf(node) });
  });
  return found;
}

function specifierOf(node: ts.Node): string | undefined {
  if (syntax.isImportDeclaration(node) || syntax.isExportDeclaration(node))
    return textOf(node.moduleSpecifier);
  if (syntax.isExternalModuleReference(node)) return textOf(node.expression);
  if (syntax.isImportTypeNode(node) && syntax.isLiteralTypeNode(node.argument))
    return textOf(node.argument.literal);
  if (syntax.isCallExpression(node) && isLoader(node.expression)) return textOf(node.arguments[0]);
  return undefined;
}

function isLoader(callee: ts.Expression): boolean {
  if (callee.kind === syntax.SyntaxKind.ImportKeyword) return true;
  return syntax.isIdentifier(callee) && callee.text === 'require';
}

function textOf(node: ts.Node | undefined): string | undefined {
  return node !== undefined && syntax.isStringLiteralLike(node) ? node.text : undefined;
}

function kindOf(node: ts.Node): Import['kind'] {
  if (syntax.isImportTypeNode(node)) return 'type';
  if (syntax.isCallExpression(node)) return 'dynamic';
  if (syntax.isExportDeclaration(node)) return node.isTypeOnly ? 'type' : 'value';
  // `import { type A }` still loads the module; only `import type` does not.
  if (syntax.isImportDeclaration(node) && node.importClause?.phaseModifier === syntax.SyntaxKind.TypeKeyword)
    return 'type';
  return 'value';
}

/** Resolves an import to a file in `src`. Returns undefined for a package or a Node built-in. */
function target(from: string, { specifier }: Import): string | undefined {
  if (!specifier.startsWith('.')) return undefined;
  return posix.normalize(posix.join(posix.dirname(from), specifier)).replace(/\.js$/, '.ts');
}

function layerOf(path: string): string {
  return path.split('/')[0] ?? path;
}

function wrong(path: string, each: Import): string[] {
  const to = target(path, each);
  const why = to === undefined ? wrongPackage(path, each) : wrongFile(path, to, each);
  return why === undefined ? [] : [complaint(each.node, why)];
}

function wrongPackage(path: string, { specifier }: Import): string | undefined {
  if (specifier.startsWith('node:')) return undefined;
  const layer = layerOf(path);
  if (layer === 'base') return `base imports nothing, and not ${specifier}`;
  if (grpcPackages.test(specifier) && layer !== 'etcd') return `${specifier} belongs to etcd/ alone`;
  if (/^conclave(\/|$)/.test(specifier)) return 'imports the package by its own name';
  return undefined;
}

function wrongFile(path: string, to: string, { kind }: Import): string | undefined {
  const from = layerOf(path);
  const layer = layerOf(to);
  const allowed = mayImport[from];
  if (allowed === undefined)
    return `${from} is no layer: see the table in test/project/architecture/imports.ts`;
  if (layer === from) return undefined;
  if (!allowed.includes(layer) && !allowed.includes(to))
    return `${from} may not import ${to}: only ${allowed.join(', ') || 'nothing'}`;
  const loaders = loadedBy[layer];
  if (loaders === undefined || kind === 'type' || loadedBy[from] !== undefined) return undefined;
  if (from === 'testing') return undefined; // `devServer` shares state with the rest of the package
  if (loaders.includes(from) && kind === 'dynamic') return undefined;
  return `loads ${to}: only ${loaders.join(' and ')} may, and with import() when it is asked to`;
}

/**
 * Reports each cycle once, starting at its alphabetically first file. Type imports count, because they also
 * prevent reading the files in order.
 */
function cycles(graph: ReadonlyMap<string, readonly string[]>): string[] {
  const found = new Set<string>();
  const done = new Set<string>();
  const visit = (path: string, trail: readonly string[]): void => {
    const start = trail.indexOf(path);
    if (start >= 0) found.add(cycleText(trail.slice(start)));
    if (start >= 0 || done.has(path)) return;
    for (const next of graph.get(path) ?? []) visit(next, [...trail, path]);
    done.add(path);
  };
  for (const path of graph.keys()) visit(path, []);
  return [...found];
}

function cycleText(paths: readonly string[]): string {
  const first = paths.indexOf([...paths].sort()[0] ?? '');
  const turned = [...paths.slice(first), ...paths.slice(0, first)];
  return `cycle: ${[...turned, turned[0]].join(' -> ')}`;
}
