import { spawnSync } from 'node:child_process';

import { lacks as lacksVersion } from '../../../support/rig/etcd-version.js';
import { cgroupLacks } from './cgroup.js';
import { MemberClocks } from './member-clock.js';
import { chaosVersion } from './version.js';

/** A capability that the machine must provide. */
export type Tool = 'etcd' | 'netns' | 'strace' | 'freezer' | 'cpu quota' | 'gcc';

const found = new Map<Tool, string | undefined>();

/** Returns a reason to skip if this machine lacks the capability, or undefined if it has it. */
export function lacks(tool: Tool): string | undefined {
  if (!found.has(tool)) found.set(tool, probe(tool));
  return found.get(tool);
}

function probe(tool: Tool): string | undefined {
  switch (tool) {
    case 'etcd':
      return lacksVersion(chaosVersion);
    case 'netns':
      return notRoot() ?? missing('ip', 'nft', 'nsenter', 'python3') ?? networkSkipReason();
    case 'strace':
      return notRoot() ?? missing('strace');
    case 'gcc':
      return notX64() ?? clockSkipReason();
    case 'freezer':
      return notRoot() ?? cgroupLacks('freezer');
    case 'cpu quota':
      return notRoot() ?? cgroupLacks('cpu');
  }
}

function notRoot(): string | undefined {
  return process.getuid?.() === 0 ? undefined : 'needs root';
}

/** The clock shim only knows the system call convention of Linux on x64. */
function notX64(): string | undefined {
  return process.platform === 'linux' && process.arch === 'x64' ? undefined : 'needs Linux on x64';
}

function missing(...programs: readonly string[]): string | undefined {
  const isInstalled = (program: string): boolean =>
    spawnSync('sh', ['-c', 'command -v "$0"', program]).status === 0;
  const absent = programs.filter((program) => !isInstalled(program));
  return absent.length === 0 ? undefined : `needs ${absent.join(', ')}: see scripts/ensure-chaos-tools.js`;
}

/** Checks that networks can be created. Root in a container may lack the privileges. */
function networkSkipReason(): string | undefined {
  const script = `
    ip link add br0 type bridge && ip link add p0 type veth peer name p1 &&
    nft 'add table bridge probe; add chain bridge probe forward { type filter hook forward priority 0; }'`;
  const { status, stderr } = spawnSync('unshare', ['--net', 'sh', '-c', script], { encoding: 'utf8' });
  return status === 0 ? undefined : `needs root that may make networks: ${firstLine(stderr)}`;
}

/**
 * Checks that the clock shim works. The compiler may lack the headers, and a container may forbid tracing.
 */
function clockSkipReason(): string | undefined {
  if (spawnSync('gcc', ['--version']).status !== 0) return 'needs gcc';
  try {
    using clocks = new MemberClocks(1);
    const command = [...(clocks.enter[0] ?? []), 'true'];
    const options = { encoding: 'utf8', timeout: 10_000 } as const;
    const { status, stderr } = spawnSync(command[0] ?? '', command.slice(1), options);
    return status === 0 ? undefined : `needs processes that may be traced: ${firstLine(stderr)}`;
  } catch (error) {
    return `needs gcc with the headers of the C library and of Linux: ${firstLine(String(error))}`;
  }
}

const firstLine = (text: string): string => text.trim().split('\n')[0] ?? '';
