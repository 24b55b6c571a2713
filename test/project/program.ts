import { execFile, type ExecException } from 'node:child_process';
import { mkdirSync, mkdtempSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';

/** The folder that contains `package.json`, without a trailing slash. */
export const root: string = join(import.meta.dirname, '../..');

/**
 * Creates a folder for test programs. It is inside the package, so importing `conclave` resolves to `dist`.
 * It contains a `conclave` executable for the PATH. The caller must remove the folder.
 */
export function programFolder(): string {
  const parent = join(root, '.cache', 'snippets');
  mkdirSync(parent, { recursive: true });
  const folder = mkdtempSync(join(parent, 'run-'));
  const program = `#!/bin/sh\nexec node "${root}/dist/cli/main.js" "$@"\n`;
  writeFileSync(join(folder, 'conclave'), program, { mode: 0o755 });
  return folder;
}

export interface ProgramOptions {
  readonly cwd: string;
  readonly env?: Readonly<Record<string, string>>;
  /** @default 30_000 */
  readonly timeoutMs?: number;
  /**
   * Sends SIGTERM once the output so far satisfies this condition. The program must then exit with status 0.
   * On Windows, the program must be Node with a module as its only argument.
   */
  readonly stopWhen?: ((stdout: string) => boolean) | undefined;
}

/**
 * Runs a program to completion. Resolves with its stdout, or rejects with all its output if it fails or times
 * out.
 */
export function run(program: string, args: readonly string[], options: ProgramOptions): Promise<string> {
  const { cwd, env = {}, timeoutMs = 30_000, stopWhen } = options;
  const settings = {
    cwd,
    env: { ...process.env, ...env },
    timeout: timeoutMs,
    killSignal: 'SIGKILL',
  } as const;
  const emulatesSignal = stopWhen !== undefined && process.platform === 'win32';
  const launcher = emulatesSignal ? [join(root, 'test/support/fixtures/sigterm-from-stdin.js')] : [];
  return new Promise((resolve, reject) => {
    const child = execFile(program, [...launcher, ...args], settings, (error, stdout, stderr) => {
      if (error === null) resolve(stdout);
      else reject(new Error(`${program} ${args.join(' ')}: ${ending(error, timeoutMs)}\n${stdout}${stderr}`));
    });
    if (!emulatesSignal) child.stdin?.end();
    if (stopWhen === undefined) return;
    let printed = '';
    child.stdout?.on('data', (text: string) => {
      printed += text;
      if (child.killed || !stopWhen(printed)) return;
      if (emulatesSignal) child.stdin?.end();
      else child.kill('SIGTERM');
    });
  });
}

function ending({ code, killed, signal }: ExecException, timeoutMs: number): string {
  if (killed === true && signal === 'SIGKILL') return `still running after ${timeoutMs} ms`;
  return signal ? `killed by ${signal}` : `exit status ${String(code)}`;
}
