// These tests check what Conclave asks Windows to run. They run on every platform, without cmd.exe.
import { execFile, spawn } from 'node:child_process';
import { win32 } from 'node:path';
import { expect, it, onTestFinished, vi } from 'vitest';
import { isOnPath } from '../../scripts/apt.js';
import { killWindowsTree } from '../../src/base/kill-windows-tree.js';
import { batchArguments, findBatchFile } from '../../src/cli/exec/batch-file.js';
import { describeExit } from '../../src/cli/exec/child.js';
import { CommandProcesses } from '../../src/cli/exec/command-processes.js';
import { mentioning } from '../support/mentioning.js';

const npm = 'C:\\Program Files\\npm.cmd';
const path = '"C:\\Program Files";;C:\\bin';
const files = [
  npm,
  'C:\\Program Files\\npm',
  'C:\\Program Files\\git.cmd',
  'C:\\bin\\git.exe',
  'C:\\bin\\a.bat',
  'C:\\Program Files\\early.exe',
  'C:\\bin\\early.cmd',
  'C:\\bin\\both.cmd',
  'C:\\bin\\both.exe',
  'C:\\bin\\local.cmd',
  win32.resolve('local.exe'),
  win32.resolve('npm.cmd'),
];

let taskkillError: Error | undefined;

vi.mock('node:fs', async (original) => ({
  ...(await original<object>()),
  existsSync: (file: string) => files.includes(file),
  accessSync: (file: string) => expect(file).toMatch(/etcd\.exe$/),
}));
vi.mock('node:child_process', () => ({
  spawn: vi.fn(() => ({ pid: 42, exitCode: null, signalCode: null, kill: vi.fn() })),
  execFile: vi.fn((_file, _args, _options, callback: (error?: Error) => void) => callback(taskkillError)),
}));

function simulateWindows(): void {
  taskkillError = undefined;
  vi.spyOn(process, 'platform', 'get').mockReturnValue('win32');
  vi.spyOn(process, 'kill').mockReturnValue(true);
  vi.stubEnv('PATH', path).stubEnv('SystemRoot', 'D:\\Windows');
  onTestFinished(() => void vi.clearAllMocks().restoreAllMocks().useRealTimers().unstubAllEnvs());
}

it.each([
  ['npm', npm],
  ['npm.cmd', npm],
  ['C:/bin/a', 'C:\\bin\\a.bat'],
  ['git', 'C:\\Program Files\\git.cmd'],
  ['git.exe', undefined],
  ['early', undefined],
  ['both', undefined],
  ['local', undefined],
  ['missing', undefined],
])('resolves %s to the batch file %s', (program, file) => {
  expect(findBatchFile(program, path)).toBe(file);
});

it('runs a batch file with cmd.exe', () => {
  simulateWindows();
  using _ = new CommandProcesses('npm', ['run', 'a (b)', '', '--to=C:\\'], {});
  expect(spawn).toHaveBeenCalledWith(
    'D:\\Windows\\System32\\cmd.exe',
    ['/d', '/v:off', '/s', '/c', `""${npm}" run "a (b)" "" "--to=C:\\\\""`],
    { windowsVerbatimArguments: true },
  );
});

it.each<[string, (processes: CommandProcesses) => void, number]>([
  ['a loss', (processes) => processes.kill('SIGTERM'), 0],
  ['a release request', (processes) => processes.requestExit(), 0],
  ['a force-release', (processes) => processes.killAfterTakeover(), 100],
])('kills the tree of an executable after %s, without first killing its root', (_, stop, delayMs) => {
  simulateWindows();
  vi.useFakeTimers();
  stop(new CommandProcesses('cmd', ['/c', 'backup'], {}));
  expect(execFile).toHaveBeenCalledTimes(delayMs === 0 ? 1 : 0);
  vi.advanceTimersByTime(delayMs);
  expect(vi.mocked(execFile).mock.calls.map((call) => call.slice(0, 2))).toEqual([
    ['D:\\Windows\\System32\\taskkill.exe', ['/pid', '42', '/t', '/f']],
  ]);
  expect(vi.spyOn(process, 'kill')).not.toHaveBeenCalled();
});

it('kills the command itself if taskkill fails, and warns once', async () => {
  simulateWindows();
  taskkillError = new Error('Access is denied');
  const stderr = vi.spyOn(process.stderr, 'write').mockReturnValue(true);
  const processes = new CommandProcesses('npm', [], {});
  processes.kill('SIGTERM');
  processes.kill('SIGKILL');
  await processes.waitForDescendants();
  expect(vi.spyOn(processes.child, 'kill')).toHaveBeenCalledExactlyOnceWith('SIGKILL');
  expect(stderr).toHaveBeenCalledExactlyOnceWith(expect.stringContaining('Access is denied'));
});

const missed = (pid: number, parent: number): string =>
  `FEHLER: Der Prozess mit PID ${pid} (untergeordnetem Prozess von PID ${parent}) konnte nicht beendet werden.`;

it.each<[string, number | null, string, Record<number, string>, boolean]>([
  ['the command exited first', 128, 'ERROR: The process "42" not found.', {}, false],
  ['a shell exited with its child', 255, missed(42, process.pid), {}, false],
  ['a subprocess exited first', 128, missed(44, 42), {}, false],
  ['a subprocess survived', 255, missed(44, 42), { 44: 'running' }, true],
  ['an elevated subprocess survived', 128, missed(44, 42), { 44: 'EPERM' }, true],
  ['the command survived', 128, missed(48, 44), { 42: 'running' }, true],
  ['it names no process', 128, 'ERROR: Not found', {}, true],
  ['it timed out', null, missed(44, 42), {}, true],
])('warns only about possible survivors if taskkill fails: %s', async (_, code, stderr, states, warns) => {
  simulateWindows();
  taskkillError = Object.assign(new Error(stderr), { code, stderr });
  vi.spyOn(process, 'kill').mockImplementation((pid) => {
    if (pid === process.pid || states[pid] === 'running') return true;
    throw Object.assign(new Error('kill'), { code: states[pid] ?? 'ESRCH' });
  });
  const warn = vi.fn();
  await killWindowsTree(Object.assign(spawn('cmd'), { spawnfile: 'cmd' }), warn);
  const warning = `subprocesses of cmd may still be running, so check for them and stop them. ${stderr}`;
  expect(warn.mock.calls).toEqual(warns ? [[warning]] : []);
});

it('does not kill the pid of a child that has exited', async () => {
  await killWindowsTree(Object.assign(spawn('cmd'), { exitCode: 0 }), () => {});
  expect(execFile).not.toHaveBeenCalled();
});

it.each([
  ['win32', 1603, 'exited with status 1603'],
  ['win32', 137, 'exited with status 137'],
  ['linux', 137, 'was terminated by signal 9'],
  ['linux', 255, 'exited with status 255'],
] as const)('on %s, describes the status %d as "%s"', (platform, status, text) => {
  using _ = vi.spyOn(process, 'platform', 'get').mockReturnValue(platform);
  expect(describeExit(status)).toBe(`the command ${text}`);
});

it('rejects every character that cmd.exe interprets', () => {
  for (const character of '"%!^&|<>\r\n\x1a') {
    expect(() => batchArguments(npm, ['run', `a${character}b`])).toThrow(mentioning('argument 2'));
    expect(() => batchArguments(`C:\\${character}.cmd`, [])).toThrow(mentioning('path'));
  }
});

it('finds etcd.exe on the PATH', () => {
  simulateWindows();
  expect(['etcd', 'postgres'].map(isOnPath)).toEqual([true, false]);
});
