import { spawnSync } from 'node:child_process';
import { mkdtempSync, renameSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';

/** The rate and offset of a member's clocks. */
export interface ClockOptions {
  /** @default 1 */
  readonly rate?: number;
  /** The offset from the time that the clocks would show without any jump. @default 0 */
  readonly aheadMs?: number;
}

/** Controls the clocks of running members, including their monotonic clocks. Requires gcc. */
export class MemberClocks implements Disposable {
  /** The command prefix for each member. */
  readonly enter: readonly (readonly string[])[];
  readonly #directory: string;

  /** @throws Error if the clock shim fails to compile */
  constructor(members: number) {
    this.#directory = mkdtempSync(join(tmpdir(), 'conclave-clock-'));
    const program = join(this.#directory, 'clock-shim');
    const { status, stderr } = spawnSync(
      'gcc',
      ['-O2', '-o', program, join(import.meta.dirname, 'clock-shim.c')],
      {
        encoding: 'utf8',
      },
    );
    if (status !== 0) {
      this[Symbol.dispose]();
      throw new Error(`the clock shim cannot be compiled: ${stderr}`);
    }
    this.enter = Array.from({ length: members }, (_, member) => {
      this.set(member);
      return [program, this.#fileOf(member)];
    });
  }

  /**
   * Changes a member's clocks almost immediately. Setting a clock back delays its timers by the same amount.
   */
  set(member: number, { rate = 1, aheadMs = 0 }: ClockOptions = {}): void {
    const file = this.#fileOf(member);
    writeFileSync(`${file}.new`, `${rate} ${aheadMs}\n`);
    renameSync(`${file}.new`, file);
  }

  [Symbol.dispose](): void {
    rmSync(this.#directory, { recursive: true, force: true });
  }

  #fileOf(member: number): string {
    return join(this.#directory, `m${member}`);
  }
}
