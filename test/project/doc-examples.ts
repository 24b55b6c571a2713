import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import ts from 'typescript';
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
    .flatMap((text) => ts.createSourceFile('source.ts', text, ts.ScriptTarget.Latest, true).statements)
    .flatMap((statement) => {
      const hasMembers = ts.isClassDeclaration(statement) || ts.isInterfaceDeclaration(statement);
      const members: readonly ts.Node[] = hasMembers ? statement.members : [];
      const signatures = members.filter((each, i) => !isImplementation(each, members[i - 1]));
      return [...read(statement, ''), ...signatures.flatMap((each) => read(each, nameOf(statement)))];
    });
}

function read(node: ts.Node, owner: string): Documented[] {
  const tags = ts.getJSDocTags(node);
  const examples = tags
    .filter(({ tagName }) => tagName.text === 'example')
    .map(({ comment }) => withoutFence(ts.getTextOfJSDocComment(comment) ?? ''));
  const isPublic = !tags.some(({ tagName }) => ['hidden', 'internal', 'deprecated'].includes(tagName.text));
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

function nameOf(node: ts.Node): string {
  return (node as ts.NamedDeclaration).name?.getText() ?? '';
}

function withoutFence(example: string): string {
  return example.replace(/^```ts\n|\n```$/g, '');
}
