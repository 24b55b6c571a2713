// These tests check what Conclave asks Windows to run. They do not run cmd.exe.
import { spawn, spawnSync } from 'node:child_process';
import { expect, it, onTestFinished, vi } from 'vitest';
import { isOnPath } from '../../scripts/apt.js';
import { batchArguments, findBatchFile } from '../../src/cli/exec/batch-file.js';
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
];

vi.mock('node:fs', async (original) => ({
  ...(await original<object>()),
  existsSync: (file: string) => files.includes(file),
  accessSync: (file: string) => expect(file).toMatch(/etcd\.exe$/),
}));
vi.mock('node:child_process', () => ({
  spawn: vi.fn(() => ({ pid: 42, exitCode: null, signalCode: null })),
  spawnSync: vi.fn(() => ({ status: 0 })),
}));

function simulateWindows(): void {
  vi.spyOn(process, 'platform', 'get').mockReturnValue('win32');
  vi.spyOn(process, 'kill').mockReturnValue(true);
  vi.stubEnv('PATH', path).stubEnv('SystemRoot', 'D:\\Windows');
  onTestFinished(() => void vi.restoreAllMocks().unstubAllEnvs());
}

it.each([
  ['npm', npm],
  ['npm.cmd', npm],
  ['C:/bin/a', 'C:\\bin\\a.bat'],
  ['git', undefined],
  ['missing', undefined],
])('resolves %s to the batch file %s', (program, file) => {
  expect(findBatchFile(program, path)).toBe(file);
});

it('runs a batch file with cmd.exe, and kills its whole process tree', () => {
  simulateWindows();
  new CommandProcesses('npm', ['run', 'a (b)', '', '--to=C:\\'], {}).kill('SIGTERM');
  expect(spawn).toHaveBeenCalledWith(
    'D:\\Windows\\System32\\cmd.exe',
    ['/d', '/v:off', '/s', '/c', `""${npm}" run "a (b)" "" "--to=C:\\\\""`],
    { windowsVerbatimArguments: true },
  );
  expect(spawnSync).toHaveBeenCalledWith('D:\\Windows\\System32\\taskkill.exe', ['/pid', '42', '/t', '/f']);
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
