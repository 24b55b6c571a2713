import { copyFileSync, existsSync, mkdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { afterEach, beforeEach, expect, it } from 'vitest';
import { windowsTool } from '../../src/base/kill-windows-tree.js';
import { type Conclave, connect, prefix } from '../../src/index.js';
import { ConclaveProgram, until } from '../cli/conclave-program.js';
import { programFolder, root } from '../project/program.js';
import { type Server, startServer } from '../support/rig/server.js';

let server: Server;
let client: Conclave;
let folder: string;

beforeEach(async () => {
  server = await startServer();
  client = await connect(server.endpoints[0]!);
  folder = programFolder();
  write(
    'backup.cjs',
    `require('fs').writeFileSync(__dirname + '/pid', String(process.pid)); setTimeout(() => {}, 50_000);`,
  );
  write('backup.cmd', '@node "%~dp0backup.cjs"\r\n');
});

afterEach(async () => {
  await client.close();
  await server.dispose();
  rmSync(folder, { recursive: true, force: true, maxRetries: 5 });
});

function write(name: string, text: string): void {
  writeFileSync(join(folder, name), text);
}

function conclave(args: string[], env = {}): ConclaveProgram {
  return new ConclaveProgram(args, { CONCLAVE_ENDPOINTS: server.endpoints[0], ...env }).feed();
}

const throughShell = (): string[] => ['cmd', '/c', 'node', join(folder, 'backup.cjs')];

async function pidOfBackup(): Promise<number> {
  const file = join(folder, 'pid');
  await until(() => existsSync(file) && readFileSync(file).length > 0, 'the backup starts');
  return Number(readFileSync(file, 'utf8'));
}

function isRunning(pid: number): boolean {
  try {
    return process.kill(pid, 0);
  } catch {
    return false;
  }
}

async function revokeLease(): Promise<void> {
  const { kvs } = await client.store.get(prefix('conclave/lock/backup/'));
  await client.store.lease.revoke(kvs[0]!.lease);
}

it.each([
  ['cmd /c', 'a lost lease', throughShell, revokeLease, 76],
  ['a batch file', 'a lost lease', () => [join(folder, 'backup')], revokeLease, 76],
  ['cmd /c', 'a force-release', throughShell, () => conclave(['release', 'backup', '--force']).ended, 76],
  ['cmd /c', 'a release request', throughShell, () => conclave(['release', 'backup']).ended, 1],
])('kills the program that %s started after %s', async (_, __, command, interrupt, status) => {
  await using holder = conclave(['lock', 'backup', '--', ...command()]);
  const pid = await pidOfBackup();
  await interrupt();
  await until(() => holder.child.exitCode !== null, 'conclave exits');
  expect(isRunning(pid)).toBe(false);
  expect(holder.child.exitCode).toBe(status);
});

it('lets a descendant report that it force-released the lock that it runs under', async () => {
  write(
    'release.cmd',
    `@node "${join(root, 'dist/cli/main.js')}" release backup --force\r\n@"%~dp0backup"\r\n`,
  );
  await using holder = conclave(['lock', 'backup', '--', join(folder, 'release')]);
  const { status, stdout } = await holder.ended;
  expect(stdout).toContain('conclave/lock/backup/');
  expect(status).toBe(76);
});

it('kills the program of a job that times out', async () => {
  await client.queue('jobs').enqueue('', { attempts: 1, timeoutMs: 8_000 });
  await using _ = conclave(['queue', 'work', 'jobs', '--', ...throughShell()]);
  const pid = await pidOfBackup();
  await expect.poll(() => isRunning(pid), { timeout: 30_000 }).toBe(false);
});

it('kills the subprocesses of a handler process that times out', async () => {
  write(
    'handler.mjs',
    `import { execSync } from 'node:child_process';
    export default ({ value }) => void execSync(value);`,
  );
  const queue = client.queue('jobs');
  await queue.enqueue(`node "${join(folder, 'backup.cjs')}"`, { attempts: 1, timeoutMs: 8_000 });
  const working = queue.work(pathToFileURL(join(folder, 'handler.mjs')));
  const pid = await pidOfBackup();
  await expect.poll(() => isRunning(pid), { timeout: 30_000 }).toBe(false);
  await client.shutdown();
  await working;
});

it('runs the match in the earliest folder of the PATH', async () => {
  const other = join(folder, 'other');
  mkdirSync(other);
  write('migrate.cmd', '@echo batch file\r\n');
  copyFileSync(windowsTool('cmd.exe'), join(other, 'migrate.exe'));
  const args = ['lock', 'x', '--', 'migrate', '/c', 'echo', 'executable'];
  expect((await conclave(args, { PATH: `${folder};${other}` }).ended).stdout).toBe('batch file\r\n');
  expect((await conclave(args, { PATH: `${other};${folder}` }).ended).stdout).toBe('executable\r\n');
});

it.each([137, 1603, 0xc0000005])('passes on and stores the exit status %d', async (status) => {
  const command = ['--', 'node', '-e', `process.exit(${status})`];
  expect(await conclave(['lock', 'x', ...command]).ended).toMatchObject({ status });

  const queue = client.queue('jobs');
  const { id } = await queue.enqueue('', { attempts: 1 });
  await using _ = conclave(['queue', 'work', 'jobs', ...command]);
  await expect.poll(() => queue.get(id)).toMatchObject({ error: `the command exited with status ${status}` });
});
