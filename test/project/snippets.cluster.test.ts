import { join } from 'node:path';
import ts from 'typescript';
import { expect, it } from 'vitest';
import { root } from './program.js';
import { compilerOptions } from './released/declarations.js';
import { documentedSnippets } from './snippet-runner.js';
import { intentOf } from './snippets.js';

// NestJS snippets need decorators, and have a test of their own.
const typed = documentedSnippets().filter(
  (each) => each.language === 'ts' && intentOf(each).startsWith('run') && !each.code.includes('@nestjs'),
);

// Running a snippet only strips its types, so it could use a member that the declarations omit.
it('the TypeScript snippets compile', () => {
  const files = new Map(typed.map(({ file, line, code }) => [join(root, `${file}-${line}.ts`), code]));
  const host = ts.createCompilerHost(compilerOptions);
  host.readFile = (path) => files.get(path) ?? ts.sys.readFile(path);
  const program = ts.createProgram([...files.keys()], compilerOptions, host);
  expect(files.size).toBeGreaterThan(0);
  expect(ts.formatDiagnostics(ts.getPreEmitDiagnostics(program), host)).toBe('');
});
