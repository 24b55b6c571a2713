import { join } from 'node:path';
import ts from 'typescript';
import { createProgram } from './declarations.js';

/**
 * Compiles a program against the package in `folder`, imported as `conclave`. Returns the compiler's errors,
 * each with its source line and the nearest preceding comment.
 *
 * @param edit transforms declaration files before the compiler reads them
 */
export function compileErrors(
  program: string,
  folder: string,
  edit: (path: string, text: string) => string = (_, text) => text,
): string[] {
  const file = join(folder, 'program.ts');
  const compiled = createProgram([file], (path) =>
    path === file ? program : edit(path, ts.sys.readFile(path) ?? ''),
  );
  const lines = program.split('\n');
  return ts.getPreEmitDiagnostics(compiled).map(({ file: source, start = 0, messageText }) => {
    const message = ts.flattenDiagnosticMessageText(messageText, '\n');
    if (source?.fileName !== file) return message;
    const at = source.getLineAndCharacterOfPosition(start).line;
    const subject = lines.slice(0, at).findLast((line) => line.startsWith('// '));
    return `${subject?.slice(3) ?? 'import'}: ${lines[at]}\n${message}`;
  });
}
