import { type ChildProcess, spawn } from 'node:child_process';
import { once } from 'node:events';
import { join } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { killWindowsTree } from '../../src/base/kill-windows-tree.js';
import { formatSwitch, selectedFormat } from '../../src/queue/format.js';
import { hasGroups, killGroup } from '../../src/queue/worker/processes/kill-group.js';
import { root } from '../project/program.js';

export interface ExitResult {
  readonly status: number | null;
  readonly stdout: string;
  readonly stderr: string;
}

/**
 * A running instance of the built CLI, in its own process group. Disposing of it kills the whole group,
 * because a child command may outlive its `conclave` process.
 */
export class ConclaveProgram implements AsyncDisposable {
  readonly child: ChildProcess;
  /** Settles when the process has exited and its output is complete. */
  readonly ended: Promise<ExitResult>;
  stdout = '';
  stderr = '';
  /** Tracked separately because output can still arrive after `child.exitCode` is set. */
  #isOutputComplete = false;

  /** @param script a script to run instead of the CLI, such as an example */
  constructor(
    args: readonly string[],
    env: Readonly<Record<string, string | undefined>> = {},
    script = 'dist/cli/main.js',
  ) {
    this.child = spawn(process.execPath, [...formatArgs(), join(root, script), ...args], {
      env: { ...process.env, CONCLAVE_ENDPOINTS: undefined, ...env },
      detached: hasGroups,
    });
    this.child.stdout?.setEncoding('utf8').on('data', (text: string) => (this.stdout += text));
    this.child.stderr?.setEncoding('utf8').on('data', (text: string) => (this.stderr += text));
    this.child.once('close', () => (this.#isOutputComplete = true));
    this.ended = once(this.child, 'close').then(([status]) => ({
      status: status as number | null,
      stdout: this.stdout,
      stderr: this.stderr,
    }));
  }

  /** Writes `text` to stdin and closes it. */
  feed(text: string | Uint8Array = ''): this {
    this.child.stdin?.end(text);
    return this;
  }

  /** Waits until `text` appears on stdout or stderr. */
  async printed(text: string): Promise<void> {
    const seen = (): string => this.stdout + this.stderr;
    await until(() => seen().includes(text) || this.#isOutputComplete, `prints ${text}`);
    if (!seen().includes(text)) throw new Error(`it ended without printing ${text}:\n${seen()}`);
  }

  async [Symbol.asyncDispose](): Promise<void> {
    if (hasGroups) killGroup(this.child.pid!);
    else await killWindowsTree(this.child, () => {});
    await this.ended;
  }
}

/** Returns the options of Node that pass on the test's format of job queues. */
function formatArgs(): readonly string[] {
  const program = `globalThis[Symbol.for('${formatSwitch.description}')] = 2`;
  return selectedFormat() === 2 ? [`--import=data:text/javascript;base64,${btoa(program)}`] : [];
}

/** Runs the CLI to completion with an empty stdin. */
export function conclave(
  args: readonly string[],
  env: Readonly<Record<string, string | undefined>> = {},
): Promise<ExitResult> {
  return new ConclaveProgram(args, env).feed().ended;
}

/** Polls until `condition` is true, so that tests do not depend on fixed delays. */
export async function until(
  condition: () => boolean | Promise<boolean>,
  description: string,
  timeoutMs = 30_000,
): Promise<void> {
  const end = performance.now() + timeoutMs;
  while (!(await condition())) {
    if (performance.now() > end) throw new Error(`not within ${timeoutMs} ms: ${description}`);
    await delay(20);
  }
}
