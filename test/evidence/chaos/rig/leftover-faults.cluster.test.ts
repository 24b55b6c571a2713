import { type ChildProcess, spawn } from 'node:child_process';
import { once } from 'node:events';
import { existsSync, readdirSync, readFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { beforeEach, describe, expect, it, vi } from 'vitest';
import { root } from '../../../project/program.js';
import { pollOptions } from '../../../support/rig/timeouts.js';
import { skipIf } from './skip.js';
import { lacks, type Tool } from './tools.js';

const tools: readonly Tool[] = ['etcd', 'netns', 'freezer', 'cpu quota', 'strace'];
const skipReason = tools.map(lacks).find((reason) => reason !== undefined);

describe('a run that uses every feature of the rig', () => {
  beforeEach(skipIf(skipReason));

  it.each(['disposes of its rig', 'is killed'])('leaves nothing behind when it %s', async (end) => {
    const mark = `CONCLAVE_TEST_RUN=${process.pid}-${performance.now()}`;
    const run = start(mark);
    try {
      const [{ directory }] = (await once(run, 'message')) as [{ directory: string }];
      const before = leftovers(run.pid!, mark);
      expect(before.names.length).toBeGreaterThanOrEqual(6 + 3);
      expect(before.processes.length).toBeGreaterThanOrEqual(8);
      if (end === 'is killed') run.kill('SIGKILL');
      else {
        run.send('dispose');
        await once(run, 'message');
      }
      await vi.waitFor(() => {
        expect(leftovers(run.pid!, mark)).toEqual({ names: [], processes: [] });
        expect(existsSync(dirname(directory))).toBe(false);
      }, pollOptions);
    } finally {
      run.kill('SIGKILL');
    }
  });
});

function start(mark: string): ChildProcess {
  const [name = '', value] = mark.split('=');
  const hooks = join(root, 'scripts/evidence-hooks.js');
  return spawn(process.execPath, ['--import', hooks, join(import.meta.dirname, 'leftover-process.js')], {
    stdio: ['ignore', 'inherit', 'inherit', 'ipc'],
    env: { ...process.env, [name]: value },
  });
}

/** Lists the namespaces and cgroups named after a run, and the run's descendant processes. */
function leftovers(pid: number, mark: string): { names: string[]; processes: string[] } {
  const mounts = readFileSync('/proc/mounts', 'utf8').split('\n');
  const groups = mounts.filter((line) => / cgroup2? /.test(line)).map((line) => line.split(' ')[1] ?? '');
  const folders = ['/run/netns', ...groups].filter((folder) => existsSync(folder));
  const names = folders.flatMap((folder) => readdirSync(folder).map((name) => join(folder, name)));
  const processes = readdirSync('/proc').filter(
    (id) => /^\d+$/.test(id) && id !== String(pid) && isMarked(id, mark),
  );
  return {
    names: names.filter((name) => name.includes(`/conclave-${pid}-`)),
    processes: processes.map(commandOf),
  };
}

function isMarked(pid: string, mark: string): boolean {
  try {
    return readFileSync(`/proc/${pid}/environ`, 'utf8').split('\0').includes(mark);
  } catch {
    return false; // the process just exited
  }
}

function commandOf(pid: string): string {
  try {
    return readFileSync(`/proc/${pid}/cmdline`, 'utf8').replaceAll('\0', ' ');
  } catch {
    return pid;
  }
}
