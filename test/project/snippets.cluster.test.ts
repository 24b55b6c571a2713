import { join } from 'node:path';
import ts from 'typescript';
import { expect, it } from 'vitest';
import { root } from './program.js';
import { compilerOptions } from './released/declarations.js';
import { documentedSnippets } from './snippet-runner.js';
import { intentOf, type Snippet } from './snippets.js';

// NestJS snippets need decorators, and have a test of their own.
const typed = documentedSnippets().filter(
  (each) => each.language === 'ts' && intentOf(each).startsWith('run') && !each.code.includes('@nestjs'),
);

/** Compiles the snippets as strict TypeScript, and returns the compiler's errors that `isRelevant` accepts. */
function errorsOf(
  snippets: readonly Snippet[],
  isRelevant: (error: ts.Diagnostic) => boolean = () => true,
): string {
  const files = new Map(snippets.map(({ file, line, code }) => [join(root, `${file}-${line}.ts`), code]));
  const host = ts.createCompilerHost(compilerOptions);
  host.readFile = (path) => files.get(path) ?? ts.sys.readFile(path);
  const program = ts.createProgram([...files.keys()], compilerOptions, host);
  expect(files.size).toBeGreaterThan(0);
  return ts.formatDiagnostics(ts.getPreEmitDiagnostics(program).filter(isRelevant), host);
}

function isInErrorHandler({ file, start = 0 }: ts.Diagnostic): boolean {
  const isHandler = (node: ts.Node): boolean =>
    ts.isCatchClause(node) || (ts.isObjectLiteralElement(node) && node.name?.getText(file) === 'onError');
  const visit = (node: ts.Node): boolean =>
    node.pos <= start && start < node.end && (isHandler(node) || node.forEachChild(visit) === true);
  return file === undefined || visit(file);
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
