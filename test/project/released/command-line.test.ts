import { expect, it } from 'vitest';
import { commandLines } from './command-lines.js';
import { releases } from './released.js';

const usageError = 64;

it('the recorded command lines use every command and option of the latest release', () => {
  const latest = releases.at(-1)!;
  const commands = latest.load('./dist/cli/commands.js')['commands'] as { name: string; options: object }[];
  const common = latest.load('./dist/cli/args/connection.js')['commonOptions'] as object;
  // An option that no longer exists is a usage error too, so such lines prove nothing about their options.
  const lines = commandLines()
    .filter(([, [result]]) => result !== undefined && result.status !== usageError)
    .map(([line]) => `${line} `);
  const unused = (start: string, options: object): string[] =>
    ['', ...Object.keys(options).map((name) => `--${name}`)]
      .filter(
        (flag) => !lines.some((line) => new RegExp(`${start} ${flag && `(.* )?${flag}[ =]`}`).test(line)),
      )
      .map((flag) => `${start} ${flag}`);

  expect(commands.length).toBeGreaterThan(40);
  expect([
    ...unused('conclave', common),
    ...commands.flatMap(({ name, options }) => unused(`conclave ${name}`, options)),
  ]).toEqual([]);
});
