import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { commandLines } from './command-lines.js';
import { type Release, releases } from './released.js';

const usageError = 64;

interface CommandTable {
  readonly commands: readonly { readonly name: string; readonly options: object }[];
  readonly commonOptions: object;
}

/** The bundled CLI exports nothing and runs when it is loaded, so this loads a copy without its last module. */
function commandsOf(release: Release): CommandTable {
  const bundle = readFileSync(join(release.folder, 'dist/cli/main.js'), 'utf8');
  const end = bundle.indexOf('// .modules/cli/main.js');
  expect(end).toBeGreaterThan(0);
  const copy = join(release.folder, 'dist/cli/command-table.js');
  writeFileSync(copy, `${bundle.slice(0, end)}export { commands, commonOptions };`);
  return release.load(copy) as unknown as CommandTable;
}

it('the recorded command lines use every command and option of the latest release', () => {
  const { commands, commonOptions } = commandsOf(releases.at(-1)!);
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
    ...unused('conclave', commonOptions),
    ...commands.flatMap(({ name, options }) => unused(`conclave ${name}`, options)),
  ]).toEqual([]);
});
