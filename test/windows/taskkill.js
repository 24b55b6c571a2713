// Implements `taskkill /pid PID [/t] /f` for Wine 8, which lacks `/t`. Like the original, it finds descendants through
// their running parents, and kills them first.
import { execFileSync } from 'node:child_process';

const [root, ...flags] = process.argv.slice(2);
const table = execFileSync('wmic', ['process', 'get', 'ParentProcessId,ProcessId'], { encoding: 'utf16le' });
const processes = [...table.matchAll(/^(\d+) +(\d+)/gm)].map(([, parent, pid]) => ({ parent, pid }));

function treeOf(pid) {
  const children = flags.includes('/t') ? processes.filter(({ parent }) => parent === pid) : [];
  return [...children.flatMap((child) => treeOf(child.pid)), pid];
}

if (!processes.some(({ pid }) => pid === root)) throw new Error(`process ${root} was not found`);
for (const pid of treeOf(root)) {
  try {
    process.kill(Number(pid));
  } catch {
    // It exited with its child.
  }
}
