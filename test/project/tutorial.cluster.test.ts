import { readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join, relative } from 'node:path';
import { expect, it, type TestContext } from 'vitest';
import { conclave, ConclaveProgram } from '../cli/conclave-program.js';
import { eventually } from '../support/eventually.js';
import { Cluster } from '../support/rig/cluster.js';
import { reservePorts } from '../support/rig/ports.js';
import { programFolder, root } from './program.js';
import { checkOutput } from './snippet-runner.js';
import { snippetsOf } from './snippets.js';

const file = 'docs/getting-started/tutorial.md';
const page = readFileSync(join(root, file), 'utf8');
const snippets = snippetsOf(file, page);

/** Follows the tutorial step by step, as a reader would. Only ports and pids differ. */
async function followTutorial(
  { onTestFinished }: TestContext,
  startEtcd: () => Promise<string>,
): Promise<void> {
  const folder = programFolder();
  onTestFinished(() => rmSync(folder, { recursive: true, force: true }));
  const [storagePort] = await reservePorts(1);
  const programs = new Map<string, ConclaveProgram>();
  const printed = (name: string, output: string): Promise<void> =>
    eventually(() => checkOutput({ file, line: 0, output }, programs.get(name)!.stdout), 30_000);
  let endpoint = '';

  for (const [index, { language, code, line, output }] of snippets.entries()) {
    const [command, first = '', second = ''] = code.replace(/ &$/, '').split(' ');
    if (language === 'js') {
      const name = /`(\w+\.mjs)`:\s*<!--.*-->$/.exec(page.split('\n', line - 1).join('\n'))![1]!;
      const text = code.replace(/http:\/\/127.0.0.1:2379|8080/g, (found) =>
        found === '8080' ? String(storagePort) : endpoint,
      );
      writeFileSync(join(folder, name), text);
    } else if (code === 'npx conclave dev &') {
      endpoint = await startEtcd();
    } else if (command === 'npx') {
      await eventually(async () => {
        const { stdout } = await conclave(code.split(' ').slice(2), { CONCLAVE_ENDPOINTS: endpoint });
        expect(stdout).toMatch(/\bA\b[^]*\bB\b/);
      });
    } else if (command === 'node') {
      const program = new ConclaveProgram([second], {}, relative(root, join(folder, first)));
      onTestFinished(() => program[Symbol.asyncDispose]());
      programs.set(second, program);
      await printed(second, output!);
    } else {
      expect(command).toBe('kill');
      process.kill(programs.get(second.replace('PID_OF_', ''))!.child.pid!, first.replace('-', 'SIG'));
      const prose = page.split('\n').slice(line, snippets[index + 1]?.line);
      const [, name, shown] = /<!-- output of: (\w) -->\n```text\n([^`]*)/.exec(prose.join('\n'))!;
      await printed(name!, shown!);
    }
  }

  const tokenOf = (name: string): bigint => BigInt(/token (\d+)/.exec(programs.get(name)!.stdout)![1]!);
  expect(tokenOf('B')).toBeGreaterThan(tokenOf('A'));
  expect(tokenOf('C')).toBeGreaterThan(tokenOf('B'));
  expect(await programs.get('B')!.ended).toMatchObject({ status: 0, stderr: '' });
  expect(programs.get('C')!.stdout).not.toContain('rejected');
}

it.concurrent('the tutorial works as written, on conclave dev', async (context) => {
  await using dev = new ConclaveProgram(['dev', '--port', '0', '--json']);
  await followTutorial(context, async () => {
    await dev.printed('\n');
    return (JSON.parse(dev.stdout) as { address: string }).address;
  });
});

it.concurrent('the tutorial works on a real etcd', async (context) => {
  await using cluster = await Cluster.start();
  await followTutorial(context, async () => cluster.endpoints[0]!);
});
