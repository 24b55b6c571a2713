import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import * as ts from 'typescript/ast';
import { nameOf, parse } from './compiler.js';
import { root } from './program.js';

/** A signature or other declaration in `src`, with the code of its `@example` tags. */
export interface Documented {
  /** The class or interface, or an empty string at the top level. */
  readonly owner: string;
  readonly name: string;
  readonly examples: readonly string[];
}

/** Returns the declarations of all files that have an example, except those that are not meant for applications. */
export function documentedDeclarations(): Documented[] {
  return readdirSync(join(root, 'src'), { recursive: true, encoding: 'utf8' })
    .filter((file) => file.endsWith('.ts'))
    .map((file) => readFileSync(join(root, 'src', file), 'utf8').replaceAll('\r\n', '\n'))
    .filter((text) => /\s@example\s/.test(text))
    .flatMap((text) => [...parse('source.ts', text).statements])
    .flatMap((statement) => {
      const hasMembers = ts.isClassDeclaration(statement) || ts.isInterfaceDeclaration(statement);
      const members: readonly ts.Node[] = hasMembers ? statement.members : [];
      const signatures = members.filter((each, i) => !isImplementation(each, members[i - 1]));
      return [...read(statement, ''), ...signatures.flatMap((each) => read(each, nameOf(statement)))];
    });
}

/** Returns the code of a declaration's `@example` tags. */
export function examplesOf(node: ts.Node): string[] {
  return ts
    .getJSDocTags(node)
    .filter(({ tagName }) => tagName.text === 'example')
    .map(({ comment }) => (ts.getTextOfJSDocComment(comment) ?? '').replace(/^```ts\n|\n```$/g, ''));
}

function read(node: ts.Node, owner: string): Documented[] {
  const examples = examplesOf(node);
  const isPublic = !ts
    .getJSDocTags(node)
    .some(({ tagName }) => ['hidden', 'internal'].includes(tagName.text));
  return examples.length > 0 || (isPublic && nameOf(node) !== '')
    ? [{ owner, name: nameOf(node), examples }]
    : [];
}

function isImplementation(node: ts.Node, previous: ts.Node | undefined): boolean {
  return (
    ts.isMethodDeclaration(node) &&
    node.body !== undefined &&
    previous !== undefined &&
    nameOf(previous) === nameOf(node)
  );
}
