import { expect, it } from 'vitest';
import { root } from './program.js';
import { compileErrors } from './released/compile.js';
import { documentedSnippets } from './snippet-runner.js';
import { intentOf } from './snippets.js';

// NestJS snippets need decorators, and have a test of their own.
const typed = documentedSnippets().filter(
  (each) => each.language === 'ts' && intentOf(each) === 'run' && !each.code.includes('@nestjs'),
);

// Running a snippet only strips its types, so it could use a member that the declarations omit.
it.each(typed)('the TypeScript snippet at $file:$line compiles', ({ code }) => {
  expect(compileErrors(code, root)).toEqual([]);
});
