import { rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import ts from 'typescript';
import { manual } from './documents.js';
import { programFolder, root, run } from './program.js';
import { isPrinted, snippetsOf, type Snippet } from './snippets.js';

/** Returns every snippet in the README and docs/ of the package in `folder`. */
export function documentedSnippets(folder: string = root): Snippet[] {
  return manual(folder).flatMap(({ file, text }) => snippetsOf(file, text));
}

/**
 * Transpiles a TypeScript snippet for Node 20, including `await using` and the decorators that NestJS uses.
 */
export function asJavaScript({ language, code }: Snippet): string {
  if (language !== 'ts') return code;
  const compilerOptions = {
    module: ts.ModuleKind.ESNext,
    target: ts.ScriptTarget.ES2022,
    experimentalDecorators: true,
    emitDecoratorMetadata: true,
  };
  return ts.transpileModule(code, { compilerOptions }).outputText;
}

/**
 * Runs a snippet in its own folder, with the built package as `conclave`. Rejects if it fails or its output
 * differs from the document.
 */
export async function runSnippet(snippet: Snippet, endpoint = '127.0.0.1:2379'): Promise<void> {
  const folder = programFolder();
  try {
    const code = asJavaScript(snippet).replaceAll('127.0.0.1:2379', endpoint);
    const env = { PATH: `${folder}:${process.env['PATH'] ?? ''}`, CONCLAVE_ENDPOINTS: `http://${endpoint}` };
    checkOutput(snippet, await run(...commandFor(snippet, code, folder), { cwd: folder, env }));
  } finally {
    rmSync(folder, { recursive: true, force: true });
  }
}

export function checkOutput(
  { file, line, output }: Pick<Snippet, 'file' | 'line' | 'output'>,
  printed: string,
): void {
  if (output === undefined || isPrinted(output, printed)) return;
  throw new Error(`${file}:${line} documents this output:\n${output}\nbut it was:\n${printed}`);
}

function commandFor({ language }: Snippet, code: string, folder: string): [string, string[]] {
  if (language === 'bash') return ['bash', ['-euo', 'pipefail', '-c', code]];
  const path = join(folder, 'snippet.mjs');
  writeFileSync(path, code);
  return [process.execPath, [path]];
}
