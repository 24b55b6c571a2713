import { rmSync, writeFileSync } from 'node:fs';
import { delimiter, join } from 'node:path';
import { ModuleKind, ScriptTarget } from 'typescript/sync';
import { compiler } from './compiler.js';
import { manual } from './documents.js';
import { programFolder, type ProgramOptions, run } from './program.js';
import { isPrinted, isService, settingOf, signalLine, snippetsOf, type Snippet } from './snippets.js';

/** Returns every snippet in the README and docs/. */
export function documentedSnippets(): Snippet[] {
  return manual().flatMap(({ file, text }) => snippetsOf(file, text));
}

/** Transpiles a TypeScript snippet, including the decorators that NestJS uses. */
export function asJavaScript({ language, code }: Snippet): string {
  // The Windows check runs on Node 22, which cannot parse `using`.
  const needsLowering = process.platform === 'win32' && code.includes('await using ');
  if (language !== 'ts' && !needsLowering) return code;
  const compilerOptions = {
    module: ModuleKind.ESNext,
    target: ScriptTarget.ES2022,
    experimentalDecorators: true,
    emitDecoratorMetadata: true,
  };
  return compiler().transpileModule(code, { compilerOptions }).outputText;
}

/**
 * Runs a snippet in its own folder, with the built package as `conclave`. Rejects if it fails or its output
 * differs from the document.
 */
export async function runSnippet(snippet: Snippet, endpoint = '127.0.0.1:2379'): Promise<void> {
  const folder = programFolder();
  try {
    const env = {
      PATH: [folder, process.env['PATH']].join(delimiter),
      CONCLAVE_ENDPOINTS: `http://${endpoint}`,
    };
    const code = snippet.code.replaceAll('127.0.0.1:2379', endpoint);
    await runSnippetIn({ ...snippet, code }, { cwd: folder, env });
  } finally {
    rmSync(folder, { recursive: true, force: true });
  }
}

/** Runs a snippet in an existing folder. Rejects if it fails or its output differs from the document. */
export async function runSnippetIn(snippet: Snippet, options: ProgramOptions): Promise<void> {
  const command = commandFor(snippet, options.cwd);
  const stopWhen = isService(snippet) ? stopConditionOf(snippet) : undefined;
  const length = Number(settingOf(snippet.comments, 'processes') ?? 1);
  const runs = Array.from({ length }, () => run(...command, { ...options, stopWhen }));
  await Promise.allSettled(runs); // no process may outlive the test
  for (const printed of await Promise.all(runs)) checkOutput(snippet, printed);
}

function stopConditionOf({ file, line, output }: Snippet): (stdout: string) => boolean {
  if (output === undefined)
    throw new Error(`${file}:${line} runs until SIGTERM, so it must document its output`);
  const [beforeSignal = ''] = output.split(`\n${signalLine}`);
  // Surplus lines also stop the service, so that it fails without waiting for the timeout.
  return (stdout) => isPrinted(`${beforeSignal}\n...`, stdout);
}

export function checkOutput(
  { file, line, output }: Pick<Snippet, 'file' | 'line' | 'output'>,
  printed: string,
): void {
  if (output === undefined || isPrinted(output, printed)) return;
  throw new Error(`${file}:${line} documents this output:\n${output}\nbut it was:\n${printed}`);
}

function commandFor(snippet: Snippet, folder: string): [string, string[]] {
  if (snippet.language === 'bash') return ['bash', ['-euo', 'pipefail', '-c', snippet.code]];
  const path = join(folder, 'snippet.mjs');
  writeFileSync(path, asJavaScript(snippet));
  return [process.execPath, [path]];
}
