// Copies the public declarations from `.modules` to `dist`, and adapts what is `@hidden` for editors, which ignore
// that tag. test/project/editor.test.ts checks the result.
import { mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import ts from 'typescript';

/** @typedef {ts.ClassElement | ts.TypeElement} Member */
/** @typedef {{ start: number, end: number, text: string }} Edit */

/**
 * Writes the declarations of the entry points, and all declarations that they import.
 *
 * @param {string[]} entries
 */
export function writeDeclarations(entries) {
  const files = new Set(entries.map((name) => `${name}.d.ts`));
  for (const file of files) {
    const text = readFileSync(join('.modules', file), 'utf8');
    mkdirSync(join('dist', dirname(file)), { recursive: true });
    writeFileSync(join('dist', file), text.includes('@hidden') ? adapt(file, text) : text);
    for (const { fileName } of ts.preProcessFile(text).importedFiles)
      if (fileName.startsWith('.')) files.add(join(dirname(file), fileName.replace(/\.js$/, '.d.ts')));
  }
}

/** @param {string} file @param {string} original */
function adapt(file, original) {
  return ts
    .createSourceFile(file, original, ts.ScriptTarget.Latest, true)
    .statements.filter((each) => ts.isClassDeclaration(each) || ts.isInterfaceDeclaration(each))
    .flatMap(({ members }) => members.flatMap((member) => editsOf(member, members)))
    .sort((a, b) => b.start - a.start)
    .reduce((result, { start, end, text }) => result.slice(0, start) + text + result.slice(end), original);
}

/** @param {Member} member @param {readonly Member[]} members @returns {Edit[]} */
function editsOf(member, members) {
  const tag = hiddenTagOf(member);
  if (!tag) return [];
  const overloads = members.filter(({ name }) => name?.getText() === member.name?.getText());
  const documented = overloads.find((each) => !hiddenTagOf(each));
  if (!documented) {
    // In `src`, this tag would also strike out the library's own uses.
    const deprecated =
      '@deprecated Internal to Conclave. It still works, but is not meant for applications. ';
    return ts.getJSDocDeprecatedTag(member) ? [] : [insert(tag.getStart(), deprecated)];
  }
  // The overload's own comment is for maintainers, but signature help would show it.
  const text = ts.getJSDocCommentsAndTags(documented).at(-1)?.getText() ?? '';
  return [{ start: tag.parent.getStart(), end: tag.parent.end, text }];
}

/** @param {Member} member */
function hiddenTagOf(member) {
  return ts.getJSDocTags(member).find(({ tagName }) => tagName.text === 'hidden');
}

/** @param {number} position @param {string} text @returns {Edit} */
function insert(position, text) {
  return { start: position, end: position, text };
}
