import { readFileSync } from 'node:fs';
import { join, posix } from 'node:path';
import * as ts from 'typescript/ast';
import { updateClassDeclaration } from 'typescript/ast/factory';
import { compiler, nameOf, nodesIn, parse } from './compiler.js';
import { root } from './program.js';

const entries = {
  conclave: 'src/index.ts',
  'conclave/testing': 'src/testing/index.ts',
  'conclave/ui': 'src/dashboard/ui/index.ts',
  'conclave/otel': 'src/integrations/otel/index.ts',
  'conclave/nestjs': 'src/integrations/nestjs/index.ts',
  'conclave/node-cron': 'src/integrations/node-cron/index.ts',
  'conclave/outbox': 'src/integrations/outbox/index.ts',
};

/** A source file, with the names that it declares and the names that it imports or re-exports. */
interface Module {
  readonly declared: ReadonlyMap<string, readonly ts.Statement[]>;
  readonly borrowed: ReadonlyMap<string, Name>;
}

interface Name {
  readonly path: string;
  readonly name: string;
  /** Whether the name exists only as a type. */
  readonly isType: boolean;
}

/**
 * Returns a report of the public API. It lists the exports of each entry point with their signatures and
 * options, followed by the unexported types that they refer to. It reads the sources, so no build is needed.
 */
export function publicApi(): string {
  const printed = new Set<string>();
  const mentioned: Name[] = [];
  const print = ({ path, name, isType }: Name): string => {
    printed.add(`${path} ${name}`);
    const usable = declarationsOf({ path, name, isType });
    const names = usable.flatMap(namesIn).map(({ text }) => find({ path, name: text, isType: true }));
    mentioned.push(...names.filter((each) => each !== undefined));
    const prefix = isType && usable.some(ts.isClassDeclaration) ? 'type of ' : '';
    return usable
      .map((each) => compiler().printer.printNode(each))
      .map((text) => text.replace(/^(?:export |declare )+/m, prefix))
      .join('\n');
  };

  const exported = Object.entries(entries).flatMap(([entry, path]) => {
    const names = [...moduleAt(path).borrowed.keys()].sort();
    const found = names.map((name) => find({ path, name, isType: false }));
    return [`== ${entry}`, ...found.map((name) => (name ? print(name) : ''))];
  });
  const inner = new Map<string, string>();
  // The array grows during the loop, because each name may refer to others.
  for (const name of mentioned) {
    if (!printed.has(`${name.path} ${name.name}`)) inner.set(`${name.name} ${name.path}`, print(name));
  }
  const others = [...inner.keys()].sort().map((key) => inner.get(key));
  return `${[...exported, '== not exported, but part of the above', ...others].join('\n\n')}\n`;
}

/**
 * Returns the types in public signatures that an application with `declaration: true` cannot name. A type
 * needs no export if it is only extended, or if it is an alias private to its file, which the compiler expands.
 *
 * @param opaque the types to skip, together with their members
 */
export function unnameableTypes(opaque: readonly string[]): string[] {
  const keyOf = ({ path, name }: Name): string => `${path} ${name}`;
  const names = Object.values(entries).flatMap((path) =>
    [...moduleAt(path).borrowed.keys()].flatMap((name) => find({ path, name, isType: false }) ?? []),
  );
  const exported = new Set(names.map(keyOf));
  const reached = new Map(names.map((name) => [keyOf(name), name]));
  const unnameable = new Set<string>();
  // The map grows during the loop.
  for (const user of reached.values()) {
    for (const { text, parent } of declarationsOf(user).flatMap(namesIn)) {
      const used = find({ path: user.path, name: text, isType: true });
      if (!used || opaque.includes(text) || exported.has(keyOf(used))) continue;
      reached.set(keyOf(used), used);
      const needsName = ts.isTypeReferenceNode(parent) && !ts.findAncestor(parent, ts.isHeritageClause);
      if (needsName && !declarationsOf(used).every(isPrivateAlias)) unnameable.add(keyOf(used));
    }
  }
  return [...unnameable];
}

function isPrivateAlias(statement: ts.Statement): boolean {
  return (
    ts.isTypeAliasDeclaration(statement) &&
    (ts.getCombinedModifierFlags(statement) & ts.ModifierFlags.Export) === 0
  );
}

function declarationsOf({ path, name, isType }: Name): ts.Statement[] {
  return (moduleAt(path).declared.get(name) ?? []).map((each) => withoutInside(each, isType));
}

/** Resolves a name to its declaration. Returns undefined if it is declared outside the package. */
function find(name: Name): Name | undefined {
  const module = moduleAt(name.path);
  if (module.declared.has(name.name)) return name;
  const from = module.borrowed.get(name.name);
  return from && find({ ...from, isType: name.isType || from.isType });
}

const modules = new Map<string, Module>();

function moduleAt(path: string): Module {
  return modules.getOrInsertComputed(path, readModule);
}

function readModule(path: string): Module {
  const source = readFileSync(join(root, path), 'utf8');
  const { outputText } = compiler().transpileDeclaration(source, {
    fileName: path,
    compilerOptions: { stripInternal: true },
  });
  const text = outputText.replace(/\/\*\*[^]*?\*\/\s*/g, tagOnly);
  const file = parse(path, text);
  const declared = new Map<string, ts.Statement[]>();
  const borrowed = new Map<string, Name>();
  for (const statement of file.statements) {
    if (ts.isImportDeclaration(statement) || ts.isExportDeclaration(statement)) {
      for (const [name, from] of namesFrom(statement, path)) borrowed.set(name, from);
    } else {
      for (const name of declaredBy(statement))
        declared.set(name, [...(declared.get(name) ?? []), statement]);
    }
  }
  return { declared, borrowed };
}

/** Reduces a doc comment to its `@hidden` tag. The rest belongs in the API reference. */
function tagOnly(comment: string): string {
  return comment.includes('@hidden') ? '/** @hidden */\n' : '';
}

/** Returns the type names that occur in a declaration. */
function namesIn(declaration: ts.Node): ts.Identifier[] {
  return nodesIn(declaration)
    .flatMap((node): ts.Node[] => {
      if (ts.isTypeReferenceNode(node)) return [node.typeName];
      if (ts.isTypeQueryNode(node)) return [node.exprName];
      return ts.isExpressionWithTypeArguments(node) ? [node.expression] : [];
    })
    .filter(ts.isIdentifier);
}

function declaredBy(statement: ts.Statement): string[] {
  const declarations = ts.isVariableStatement(statement)
    ? statement.declarationList.declarations
    : [statement];
  return declarations.map(nameOf).filter((name) => name !== '');
}

/** Returns the names that a statement imports or re-exports from another module of this package. */
function namesFrom(
  statement: ts.ImportDeclaration | ts.ExportDeclaration,
  path: string,
): readonly (readonly [string, Name])[] {
  const { moduleSpecifier } = statement;
  if (!moduleSpecifier || !ts.isStringLiteral(moduleSpecifier) || !moduleSpecifier.text.startsWith('.'))
    return [];
  const from = posix.join(posix.dirname(path), moduleSpecifier.text.replace(/\.js$/, '.ts'));
  const [names, isTypes] = ts.isImportDeclaration(statement)
    ? [
        statement.importClause?.namedBindings,
        statement.importClause?.phaseModifier === ts.SyntaxKind.TypeKeyword,
      ]
    : [statement.exportClause, statement.isTypeOnly];
  if (!names || !(ts.isNamedImports(names) || ts.isNamedExports(names))) return [];
  return names.elements.map(({ name, propertyName = name, isTypeOnly }) => {
    return [name.text, { path: from, name: propertyName.text, isType: isTypes || isTypeOnly }];
  });
}

/**
 * Removes private, protected and `@hidden` members from a class, and its constructor if only the type is
 * exported.
 */
function withoutInside(statement: ts.Statement, isType: boolean): ts.Statement {
  if (!ts.isClassDeclaration(statement)) return statement;
  const isUsable = (member: ts.ClassElement): boolean => {
    const inner = ts.ModifierFlags.Private | ts.ModifierFlags.Protected;
    if ((ts.getCombinedModifierFlags(member) & inner) !== 0) return false;
    if (nameOf(member).startsWith('#')) return false;
    // TypeScript declares a method with a computed name a second time, as a property.
    if (ts.isPropertyDeclaration(member) && ts.isComputedPropertyName(member.name)) return false;
    if (ts.getJSDocTags(member).some(({ tagName }) => tagName.text === 'hidden')) return false;
    return !isType || !ts.isConstructorDeclaration(member);
  };
  return updateClassDeclaration(
    statement,
    statement.modifiers?.filter(({ kind }) => !isType || kind !== ts.SyntaxKind.AbstractKeyword),
    statement.name,
    statement.typeParameters,
    statement.heritageClauses,
    statement.members.filter(isUsable),
  );
}
