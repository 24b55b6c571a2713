import { cpSync, mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { basename, join } from 'node:path';

import { root, run } from '../project/program.js';

/** An operator's copy of deploy/, as npm installs it: without `.gitignore` and the files that it lists. */
export class Copy implements Disposable {
  readonly folder: string;

  private constructor(folder: string) {
    this.folder = folder;
  }

  static create(): Copy {
    const folder = mkdtempSync(join(tmpdir(), 'conclave-deploy-'));
    const omitted = ['.gitignore', ...readFileSync(join(root, 'deploy/.gitignore'), 'utf8').split('\n')];
    cpSync(join(root, 'deploy'), folder, {
      recursive: true,
      filter: (path) => !omitted.includes(basename(path)),
    });
    return new Copy(folder);
  }

  /** Runs shell commands in the folder, and resolves with their output. */
  run(...lines: readonly string[]): Promise<string> {
    return run('bash', ['-euc', lines.join('\n')], { cwd: this.folder });
  }

  read(file: string): string {
    return readFileSync(join(this.folder, file), 'utf8');
  }

  [Symbol.dispose](): void {
    rmSync(this.folder, { recursive: true });
  }
}
