import { spawn, spawnSync } from 'node:child_process';
import { once } from 'node:events';
import { closeSync, copyFileSync, mkdtempSync, openSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { root, run } from '../project/program.js';
import { fromCondaForge } from '../support/rig/packages.js';
import { nodeVersion, writePolyfills } from './older-node.js';

/** A temporary Wine installation with Node for Windows. */
export class Wine {
  readonly #prefix = mkdtempSync(join(tmpdir(), 'conclave-wine-'));
  /** The folder of `C:\`. */
  readonly drive: string = join(this.#prefix, 'drive_c');
  /** Inherits nothing else, because the variables of npm, vitest and CI would change the programs under test. */
  readonly env: NodeJS.ProcessEnv = {
    PATH: process.env['PATH'],
    HOME: this.#prefix,
    LC_ALL: 'C.UTF-8',
    NO_COLOR: '1',
    npm_config_update_notifier: 'false',
    WINEPREFIX: this.#prefix,
    WINEDEBUG: '-all',
    // Disables downloads and menu entries, and prefers the installed taskkill to the built-in one.
    WINEDLLOVERRIDES: 'mscoree,mshtml,winemenubuilder.exe=;taskkill.exe=n',
  };

  /** Installs Node with its polyfills, and the parts of Windows 10 that Wine 8 lacks. */
  async install(): Promise<void> {
    const node = await fromCondaForge(`nodejs=${nodeVersion}`, 'win-64');
    const libarchive = join(await fromCondaForge('libarchive', 'win-64'), 'Library/bin');
    this.env['WINEPATH'] = `Z:${node};Z:${libarchive}`.replaceAll('/', '\\');
    await this.run('wineboot -i', this.#prefix);
    await this.run('winecfg -v win10', this.#prefix);

    const system = join(this.drive, 'windows/system32');
    copyFileSync(join(libarchive, 'bsdtar.exe'), join(system, 'tar.exe'));
    // Node takes the first argument of taskkill, `/pid`, for the script `C:\pid.js`.
    copyFileSync(join(node, 'node.exe'), join(system, 'taskkill.exe'));
    copyFileSync(join(root, 'test/windows/taskkill.js'), join(this.drive, 'pid.js'));
    await writePolyfills(join(this.drive, 'polyfill.cjs'));
    this.env['NODE_OPTIONS'] = '--require C:/polyfill.cjs';
    // The build tools are Go and Rust programs, which import ProcessPrng.
    writeFileSync(join(system, 'prng.def'), 'EXPORTS\nProcessPrng = advapi32.SystemFunction036\n');
    await run('ld', ['-m', 'i386pep', '--shared', '-e', '0', '-o', 'bcryptprimitives.dll', 'prng.def'], {
      cwd: system,
    });
  }

  /** Resolves with the output of a command, or rejects with it if the command fails. */
  async run(command: string, cwd: string): Promise<string> {
    // Node for Windows cannot write to a Unix pipe.
    const log = join(this.#prefix, 'output.log');
    const file = openSync(log, 'w');
    const child = spawn('wine', command.split(' '), { cwd, env: this.env, stdio: ['ignore', file, file] });
    closeSync(file);
    await once(child, 'exit');
    const output = readFileSync(log, 'utf8');
    if (child.exitCode !== 0) throw new Error(`${command}: exit status ${child.exitCode}\n${output}`);
    return output;
  }

  /** Kills the processes of this installation, and deletes it. */
  remove(): void {
    for (const flag of ['--kill', '--wait']) spawnSync('wineserver', [flag], { env: this.env });
    rmSync(this.#prefix, { recursive: true, force: true });
  }
}
