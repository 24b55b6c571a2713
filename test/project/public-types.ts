import { readFileSync } from 'node:fs';
import * as ts from 'typescript/ast';
import { nodesIn, parse } from './compiler.js';

type Declaration = ts.ClassDeclaration | ts.InterfaceDeclaration | ts.TypeAliasDeclaration;

/** The declarations in public-api.txt, which another test keeps up to date. */
const report = parseReport(readFileSync(new URL('public-api.txt', import.meta.url), 'utf8'));

export const publicNodes: readonly ts.Node[] = nodesIn(report);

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

/** Parses the text of public-api.txt, or a section of it. */
export function parseReport(text: string): ts.SourceFile {
  return parse('public-api.d.ts', text.replace(/^(?:== .*|type of )/gm, ''));
}

export function membersOf(type: Declaration): readonly (ts.ClassElement | ts.TypeElement)[] {
  return ts.isTypeAliasDeclaration(type) ? [] : type.members;
}

/** Returns the public types that a type extends, directly or not. */
export function basesOf(type: Declaration): Declaration[] {
  const clauses = ts.isTypeAliasDeclaration(type) ? [] : (type.heritageClauses ?? []);
  const bases = clauses
    .flatMap(({ types }) => [...types])
    .flatMap(
      (each) =>
        publicTypes.get((ts.isTypeReferenceNode(each) ? each.typeName : each.expression).getText()) ?? [],
    );
  return bases.flatMap((base) => [base, ...basesOf(base)]);
}
