// Runs the last commit on Node for Windows, from a clone like those that Git for Windows makes.
// `WINE_TESTS='test/lock test/cli/io'` limits the run of `npm test` to those paths.
import { spawn } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, it, onTestFinished } from 'vitest';
import { root, run } from '../project/program.js';
import { Cluster } from '../support/rig/cluster.js';
import { installTimeoutMs } from '../support/rig/packages.js';
import { lowerSyntax } from './older-node.js';
import { Wine } from './wine.js';

const paths = process.env['WINE_TESTS'];
const wine = new Wine();
const clone = join(wine.drive, 'my projects/conclave');

beforeAll(async () => {
  await wine.install();
  await run('git', ['clone', '--config', 'core.autocrlf=true', root, clone], { cwd: root });
  // The host's npm has the settings and the cache for the registry.
  await run('npm', ['ci', '--os=win32', '--cpu=x64', '--ignore-scripts', '--no-audit'], {
    cwd: clone,
    timeoutMs: installTimeoutMs,
  });
  await lowerSyntax(clone);
  await wine.run('cmd /c npm run prepare', clone);
}, 2 * installTimeoutMs);

afterAll(() => wine.remove());

it('passes `npm run demo`', async () => {
  expect(await wine.run('cmd /c npm run demo', clone)).toContain('All 8 checks passed');
});

it('passes `npm test`, and skips only tests of what Windows lacks', { timeout: 40 * 60_000 }, async () => {
  const output = await wine.run(paths ? `cmd /c npm test -- ${paths}` : 'cmd /c npm test', clone);
  const lastLine = output.trim().split('\n').at(-1);
  process.stdout.write(`npm test under Wine: ${lastLine}\n`);
  expect(lastLine).toMatch(/^\d+ passed, 0 failed/);
  const reasons = new Set(output.match(/(?<=^skipped, ).*(?=:$)/gm));
  expect([...reasons.difference(new Set(['Windows lacks bash', 'needs Node 26']))]).toEqual([]);
});

it('prompts for a password on a console, and then lets Ctrl-C stop the command', async () => {
  await using cluster = await Cluster.start({ rootPassword: 'secret' });
  const command = `node -e "console.log(6 * 7 + 'nd'); setTimeout(() => {}, 100_000)"`;
  const conclave = `wine node dist/cli/main.js lock x --username root --endpoints ${cluster.endpoints[0]} -- ${command}`;
  // Wine turns a pseudo-terminal into a console.
  const terminal = spawn(
    'script',
    ['-qec', `stty cols 200 rows 50; tty >../tty; exec ${conclave}`, '/dev/null'],
    {
      cwd: clone,
      env: wine.env,
    },
  );
  onTestFinished(() => void terminal.kill());
  let shown = '';
  terminal.stdout.on('data', (text) => (shown += String(text)));

  await expect.poll(() => shown).toContain('root:');
  // Wine turns off the pseudo-terminal's own echo on a thread that starts only after the first read, regardless of
  // the console's mode. From then on, that mode decides whether input is echoed, as on Windows.
  const device = readFileSync(join(clone, '../tty'), 'utf8').trim();
  await expect.poll(() => run('stty', ['-F', device, '-a'], { cwd: clone })).toMatch(/-echo\s/);
  terminal.stdin.write('secret\r');
  await expect.poll(() => shown).toContain('42nd');
  expect(shown).not.toContain('secret');

  terminal.stdin.write('\x03');
  await expect.poll(() => terminal.exitCode).not.toBeNull();
  expect(await cluster.etcdctl('get', '--prefix', 'conclave/lock/')).toBe('');
});
