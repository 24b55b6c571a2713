import { readFileSync } from 'node:fs';
import ts from 'typescript';

type Declaration = ts.ClassDeclaration | ts.InterfaceDeclaration | ts.TypeAliasDeclaration;

/** The declarations in public-api.txt, which another test keeps up to date. */
const report = ts.createSourceFile(
  'public-api.d.ts',
  readFileSync(new URL('public-api.txt', import.meta.url), 'utf8').replace(/^(?:== .*|type of )/gm, ''),
  ts.ScriptTarget.ES2022,
  true,
);

export const publicTypes: ReadonlyMap<string, Declaration> = new Map<string, Declaration>(
  report.statements
    .filter(
      (each) =>
        ts.isClassDeclaration(each) || ts.isInterfaceDeclaration(each) || ts.isTypeAliasDeclaration(each),
    )
    .map((each) => [each.name!.text, each]),
);

export const publicFunctions: readonly ts.FunctionDeclaration[] = report.statements.filter(
  ts.isFunctionDeclaration,
);

export function membersOf(type: Declaration): readonly (ts.ClassElement | ts.TypeElement)[] {
  return ts.isTypeAliasDeclaration(type) ? [] : type.members;
}

/** Returns a node and all nodes inside it, except inside those that `skips` selects. */
export function nodesIn(node: ts.Node = report, skips: (node: ts.Node) => boolean = () => false): ts.Node[] {
  if (skips(node)) return [];
  const nodes = [node];
  node.forEachChild((child) => void nodes.push(...nodesIn(child, skips)));
  return nodes;
}

/** Returns the public types that a type extends, directly or not. */
export function basesOf(type: Declaration): Declaration[] {
  const clauses = ts.isTypeAliasDeclaration(type) ? [] : (type.heritageClauses ?? []);
  const bases = clauses
    .flatMap(({ types }) => types)
    .flatMap((each) => publicTypes.get(each.expression.getText()) ?? []);
  return bases.flatMap((base) => [base, ...basesOf(base)]);
}
