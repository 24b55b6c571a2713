import type ts from 'typescript';
import { complaint, parse, type Source, syntax, walk } from './source.js';

/** Direct sources of time and randomness, which the simulation cannot replace. */
const rawGlobals = new Set([
  'setTimeout',
  'setInterval',
  'setImmediate',
  'queueMicrotask',
  'performance',
  'Date',
  'crypto',
  'WeakRef',
  'FinalizationRegistry',
]);
const rawProperties: Readonly<Record<string, readonly string[]>> = {
  Math: ['random'],
  process: ['hrtime', 'nextTick', 'uptime'],
  AbortSignal: ['timeout'],
  globalThis: [...rawGlobals],
  global: [...rawGlobals],
};
const rawModules = /^(node:)?(crypto|timers|timers\/promises|perf_hooks|process)$/;
const mayBeRaw = /^(base\/runtime\.ts$|testing\/|cli\/|ui\/page\/)/;
const mayListen = /^(base\/when-aborted\.ts$|testing\/|cli\/|ui\/page\/)/;

const vagueNames = /(^|\/)(utils?|types?|helpers?)\.ts$/;

/** Reports syntax that is forbidden in `src`. */
export function syntaxViolations(source: Source): string[] {
  const file = parse(source);
  const found = file.statements.flatMap(topLevelAwaits);
  if (vagueNames.test(source.path)) found.push(`src/${source.path} is named after no concept`);
  walk(file, (node) => {
    const why =
      wrong(node) ??
      (mayBeRaw.test(source.path) ? undefined : raw(node)) ??
      (mayListen.test(source.path) ? undefined : listening(node));
    if (why !== undefined) found.push(complaint(node, why));
  });
  return found;
}

/** Reports top-level `await`, which prevents `require` from loading a module. */
function topLevelAwaits(node: ts.Node): string[] {
  if (syntax.isFunctionLike(node)) return [];
  const here = isAwait(node) ? [complaint(node, 'awaits at the top level')] : [];
  const below: string[] = [];
  syntax.forEachChild(node, (child) => void below.push(...topLevelAwaits(child)));
  return [...here, ...below];
}

const awaitUsing: number = syntax.NodeFlags.AwaitUsing; // two bits: const and using

function isAwait(node: ts.Node): boolean {
  if (syntax.isForOfStatement(node)) return node.awaitModifier !== undefined;
  if (syntax.isVariableDeclarationList(node)) return awaitUsing === (node.flags & awaitUsing);
  return syntax.isAwaitExpression(node);
}

function wrong(node: ts.Node): string | undefined {
  if (node.kind === syntax.SyntaxKind.AnyKeyword) return 'says any';
  if (node.kind === syntax.SyntaxKind.DefaultKeyword && !syntax.isDefaultClause(node.parent))
    return 'exports a default';
  if (syntax.isNonNullExpression(node)) return 'asserts with !';
  if (isAssigned(node)) return 'asserts an assignment with !';
  if (syntax.isEnumDeclaration(node)) return 'declares an enum';
  if (syntax.isExportAssignment(node)) return 'exports a default';
  if (syntax.isExportSpecifier(node) && node.name.text === 'default') return 'exports a default';
  if (syntax.isExportDeclaration(node) && !namesItsExports(node)) return 'exports *';
  return undefined;
}

/**
 * Reports `addEventListener`. Each listener makes a shared signal slower, so `whenAborted` registers only one
 * per signal.
 */
function listening(node: ts.Node): string | undefined {
  if (!syntax.isPropertyAccessExpression(node) || node.name.text !== 'addEventListener') return undefined;
  return 'calls addEventListener instead of whenAborted';
}

function isAssigned(node: ts.Node): boolean {
  if (!syntax.isPropertyDeclaration(node) && !syntax.isVariableDeclaration(node)) return false;
  return node.exclamationToken !== undefined;
}

function namesItsExports(node: ts.ExportDeclaration): boolean {
  return node.exportClause !== undefined && syntax.isNamedExports(node.exportClause);
}

function raw(node: ts.Node): string | undefined {
  if (syntax.isIdentifier(node) && rawGlobals.has(node.text) && isReference(node))
    return `uses the raw ${node.text}`;
  if (syntax.isStringLiteral(node) && rawModules.test(node.text) && isModuleName(node) && !isChecksum(node))
    return `imports ${node.text}: raw time or chance`;
  if (syntax.isPropertyAccessExpression(node)) return rawProperty(node.expression, node.name.text);
  if (syntax.isElementAccessExpression(node) && syntax.isStringLiteralLike(node.argumentExpression))
    return rawProperty(node.expression, node.argumentExpression.text);
  if (syntax.isBindingElement(node)) return rawBinding(node);
  return undefined;
}

/**
 * Whether only `createHash` is imported. It is deterministic, so it is the one allowed import from
 * `node:crypto`.
 */
function isChecksum(moduleName: ts.Node): boolean {
  const { parent } = moduleName;
  const bindings = syntax.isImportDeclaration(parent) ? parent.importClause?.namedBindings : undefined;
  return (
    bindings !== undefined &&
    syntax.isNamedImports(bindings) &&
    bindings.elements.every(({ name, propertyName }) => (propertyName ?? name).text === 'createHash')
  );
}

function rawProperty(object: ts.Expression, property: string): string | undefined {
  if (!syntax.isIdentifier(object) || rawProperties[object.text]?.includes(property) !== true)
    return undefined;
  return `uses the raw ${object.text}.${property}`;
}

/** `const { random } = Math` */
function rawBinding(node: ts.BindingElement): string | undefined {
  const declaration = node.parent.parent;
  if (!syntax.isVariableDeclaration(declaration) || declaration.initializer === undefined) return undefined;
  return rawProperty(declaration.initializer, (node.propertyName ?? node.name).getText());
}

function isModuleName(node: ts.StringLiteral): boolean {
  return (
    syntax.isImportDeclaration(node.parent) ||
    syntax.isExportDeclaration(node.parent) ||
    syntax.isCallExpression(node.parent)
  );
}

/** Whether an identifier refers to a value in scope, rather than to a property or a type. */
function isReference(node: ts.Identifier): boolean {
  const { parent } = node;
  if (syntax.isPropertyAccessExpression(parent)) return parent.expression === node;
  if (syntax.isTypeReferenceNode(parent)) return false;
  if (syntax.isQualifiedName(parent)) return parent.left === node;
  if (syntax.isBindingElement(parent)) return parent.initializer === node;
  if (syntax.isShorthandPropertyAssignment(parent)) return true;
  if (syntax.isClassElement(parent) || syntax.isTypeElement(parent) || syntax.isObjectLiteralElement(parent))
    return parent.name !== node;
  return true;
}
