import { mkdtempDisposableSync, readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { beforeEach, expect, it } from 'vitest';
import { root, run } from '../project/program.js';
import { fromCondaForge, hasMicromamba, installTimeoutMs } from '../support/rig/packages.js';

const cwd = join(root, '.github/workflows');
let lint: (file: string) => Promise<string>;

beforeEach(async (context) => {
  if (!hasMicromamba()) context.skip('needs micromamba');
  const actionlint = join(await fromCondaForge('actionlint=1.7.12'), 'bin/actionlint');
  // Otherwise actionlint would check the scripts only where ShellCheck happens to be installed.
  const shellcheck = join(await fromCondaForge('shellcheck=0.11.0'), 'bin/shellcheck');
  lint = (file) => run(actionlint, ['-shellcheck', shellcheck, file], { cwd });
}, installTimeoutMs);

it.each(readdirSync(cwd))('the GitHub workflow %s passes actionlint', async (file) => {
  expect(await lint(file)).toBe('');
});

it.each([
  ['a misspelled input', 'inputs.minutes', 'inputs.minute', '[expression]'],
  ['an unquoted variable', '"$MINUTES"', '$MINUTES', '[shellcheck]'],
])('%s fails actionlint', async (_, correct, broken, rule) => {
  using folder = mkdtempDisposableSync(join(tmpdir(), 'conclave-workflow-'));
  const file = join(folder.path, 'search.yml');
  writeFileSync(file, readFileSync(join(cwd, 'search.yml'), 'utf8').replace(correct, broken));
  await expect(lint(file)).rejects.toThrow(rule);
});
