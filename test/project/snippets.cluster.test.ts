import { join } from 'node:path';
import * as ts from 'typescript/ast';
import { type Diagnostic, formatDiagnostics } from 'typescript/sync';
import { expect, it } from 'vitest';
import { diagnosticsOf, nameOf, programOf } from './compiler.js';
import { root } from './program.js';
import { documentedSnippets } from './snippet-runner.js';
import { intentOf, type Snippet } from './snippets.js';

// NestJS snippets need decorators, and have a test of their own.
const typed = documentedSnippets().filter(
  (each) => each.language === 'ts' && intentOf(each).startsWith('run') && !each.code.includes('@nestjs'),
);

/** Compiles the snippets as strict TypeScript, and returns the compiler's errors that `isRelevant` accepts. */
function errorsOf(
  snippets: readonly Snippet[],
  isRelevant: (error: Diagnostic, file: ts.SourceFile) => boolean = () => true,
): string {
  const files = new Map(snippets.map(({ file, line, code }) => [`${file}-${line}.ts`, code]));
  expect(files.size).toBeGreaterThan(0);
  using program = programOf(files);
  const errors = [...files.keys()].flatMap((path) =>
    diagnosticsOf(program, path).filter((error) =>
      isRelevant(error, program.getSourceFile(join(root, path))!),
    ),
  );
  return formatDiagnostics(errors, program);
}

function isInErrorHandler({ pos }: Diagnostic, file: ts.SourceFile): boolean {
  const isHandler = (node: ts.Node): boolean =>
    ts.isCatchClause(node) || (ts.isObjectLiteralElement(node) && nameOf(node) === 'onError');
  return ts.findAncestor(ts.getTokenAtPosition(file, pos), isHandler) !== undefined;
}

// Running a snippet only strips its types, so it could use a member that the declarations omit.
it('the TypeScript snippets compile', () => {
  expect(errorsOf(typed)).toBe('');
});

// Elsewhere, a JavaScript snippet only lacks annotations. No annotation gives an `unknown` error a `message`.
it('the onError listeners and catch clauses of all snippets compile as TypeScript', () => {
  const handling = documentedSnippets().filter(
    ({ language, code }) => language !== 'bash' && /\b(onError|catch)\b/.test(code),
  );
  expect(errorsOf(handling, isInErrorHandler)).toBe('');
});
