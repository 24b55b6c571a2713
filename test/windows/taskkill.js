// Implements `taskkill /pid PID [/t] /f` for Wine 8, which lacks `/t`. It finds descendants only through running
// parents, and kills them first.
import { execSync } from 'node:child_process';
import { readFileSync } from 'node:fs';

const [root, ...flags] = process.argv.slice(2);
const file = `C:\\processes-${process.pid}.txt`; // Wine's wmic hangs if it writes to a pipe
execSync(`wmic process get ParentProcessId,ProcessId >${file}`, { stdio: 'ignore' });

// The oldest process is listed first, so one that names an earlier user of a pid as its parent is not included.
const tree = [];
for (const [, parent, pid] of readFileSync(file, 'utf16le').matchAll(/^(\d+) +(\d+)/gm))
  if (pid === root || (flags.includes('/t') && tree.includes(parent))) tree.unshift(pid);

if (tree.length === 0) {
  console.error(`ERROR: The process "${root}" not found.`);
  process.exitCode = 128;
}
for (const pid of tree) {
  try {
    process.kill(Number(pid));
  } catch {
    // It exited with its child.
  }
}
