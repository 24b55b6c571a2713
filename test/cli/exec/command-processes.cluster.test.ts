import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, expect, it } from 'vitest';
import { type ConclaveProgram, until } from '../conclave-program.js';
import { commandLine } from '../fixture.js';
import { isRunning } from '../running.js';
import { Terminal } from '../terminal.js';

const cli = commandLine();
const folder = mkdtempSync(join(tmpdir(), 'conclave-'));
afterAll(() => rmSync(folder, { recursive: true }));

/** Starts `conclave lock NAME -- sh -c 'a; b'`, where `a` prints its pid and runs `onTerm` on SIGTERM. */
function lockFor(onTerm: string): ConclaveProgram {
  const a = `sh -c 'trap "${onTerm}" TERM; echo pid $$ ready; while :; do sleep 0.05; done'`;
  return cli.start('lock', cli.name, '--', 'sh', '-c', `${a}; echo b`);
}

async function pidIn(program: ConclaveProgram): Promise<number> {
  await program.printed('ready');
  return Number(/pid (\d+)/.exec(program.stdout)?.[1]);
}

it("conclave lock NAME -- sh -c 'a; b' holds the lock after SIGTERM until the subprocess has also exited", async () => {
  const file = join(folder, 'a');
  await using program = lockFor(`sleep 0.3; echo tidied up >${file}; exit`);
  await program.printed('ready');
  program.child.kill('SIGTERM');
  expect((await cli.run('lock', cli.name, '--', 'cat', file)).stdout).toBe('tidied up\n');
  expect((await program.ended).status).toBe(143);
});

it("conclave lock NAME -- sh -c 'a; b' also kills the subprocess when the lock is lost", async () => {
  await using program = lockFor('echo asked to stop');
  const pid = await pidIn(program);
  const [ticket = ''] = await cli.keys(`conclave/lock/${cli.name}/`);
  await cli.revokeLeaseOf(ticket);
  expect((await program.ended).status).toBe(76);
  expect(isRunning(pid)).toBe(false);
});

it("conclave lock NAME -- sh -c 'a; b' leaves no subprocess running when conclave itself is killed", async () => {
  const a = `sh -c 'echo pid $$ ready; while :; do sleep 0.05; done'`;
  const script = `trap "echo handed on" HUP; ${a} & wait; wait`;
  await using program = cli.start('lock', cli.name, '--', 'sh', '-c', script);
  const pid = await pidIn(program);
  program.child.kill('SIGHUP');
  await program.printed('handed on'); // proves that conclave has finished starting the command
  program.child.kill('SIGKILL');
  await until(() => !isRunning(pid), 'a is killed');
});

it("conclave lock NAME -- sh -c 'a & b' leaves the background process running after a normal exit", async () => {
  const { status, stdout } = await cli.run(
    'lock',
    cli.name,
    '--',
    'sh',
    '-c',
    'sleep 60 >/dev/null 2>&1 & echo $!',
  );
  const pid = Number(stdout);
  expect([status, isRunning(pid)]).toEqual([0, true]);
  process.kill(pid);
});

it('conclave lock NAME -- nginx forwards SIGHUP only to the main process, which treats it as a reload', async () => {
  const go = join(folder, 'go');
  const a = `sh -c 'echo ready; while [ ! -e ${go} ]; do sleep 0.05; done; echo a continues'`;
  const script = `trap "echo reads them" HUP; ${a} & wait; wait`;
  await using program = cli.start('lock', cli.name, '--', 'sh', '-c', script);
  await program.printed('ready');
  program.child.kill('SIGHUP');
  await program.printed('reads them');
  writeFileSync(go, '');
  expect(await program.ended).toMatchObject({ status: 0, stdout: 'ready\nreads them\na continues\n' });
});

it('conclave lock NAME in a terminal lets Ctrl-C and Ctrl-Z reach its command', async () => {
  const groupOf = (pid: string): string => `$(cut -d" " -f5 /proc/${pid}/stat)`;
  const groups = `echo groups ${groupOf('$$')} ${groupOf('$PPID')} ready`;
  const command = `trap "echo interrupted; exit 5" INT; ${groups}; while :; do sleep 0.05; done`;
  await using terminal = new Terminal(`lock ${cli.name} -- sh -c '${command}'`, cli.cluster.endpoints);
  await terminal.shows(' ready');
  terminal.type('\x03');
  expect([await terminal.ended, terminal.shown.match(/interrupted/g)]).toEqual([5, ['interrupted']]);
  // Ctrl-Z stops the foreground process group, so both processes must be in the same group.
  expect(terminal.shown).toMatch(/groups (\d+) \1 ready/);
});
