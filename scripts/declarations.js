// Copies the public declarations from `.modules` to `dist`. Editors ignore `@hidden`, so an overload with that tag
// gets the comment of the documented one. test/project/editor.test.ts checks the result.
import { mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import * as ts from 'typescript/ast';
import { API } from 'typescript/sync';

/**
 * Writes the declarations of the entry points, and all declarations that they import.
 *
 * @param {string[]} entries
 */
export function writeDeclarations(entries) {
  using compiler = new API();
  const files = new Set(entries.map((name) => join(`${name}.d.ts`)));
  for (const file of files) {
    const { sourceFile } = compiler.createSourceFile(file, readFileSync(join('.modules', file), 'utf8'));
    mkdirSync(join('dist', dirname(file)), { recursive: true });
    writeFileSync(join('dist', file), withDocumentedOverloads(sourceFile));
    for (const { text } of sourceFile.imports.filter(ts.isStringLiteral))
      if (text.startsWith('.')) files.add(join(dirname(file), text.replace(/\.js$/, '.d.ts')));
  }
}

/** @param {ts.SourceFile} file */
function withDocumentedOverloads({ statements, text }) {
  return statements
    .filter((each) => ts.isClassDeclaration(each) || ts.isInterfaceDeclaration(each))
    .flatMap(({ members }) => members.flatMap((member) => editOf(member, members) ?? []))
    .reduceRight(
      (result, { start, end, comment }) => result.slice(0, start) + comment + result.slice(end),
      text,
    );
}

/** @param {ts.Node & { name?: ts.Node }} member @param {readonly (ts.Node & { name?: ts.Node })[]} members */
function editOf(member, members) {
  const own = hiddenTagOf(member)?.parent;
  if (!own) return undefined;
  const documented = members.find(
    (each) => each.name?.getText() === member.name?.getText() && !hiddenTagOf(each),
  );
  return (
    documented && { start: own.getStart(), end: own.end, comment: documented.jsDoc?.at(-1)?.getText() ?? '' }
  );
}

/** @param {ts.Node} member */
function hiddenTagOf(member) {
  return ts.getJSDocTags(member).find(({ tagName }) => tagName.text === 'hidden');
}
