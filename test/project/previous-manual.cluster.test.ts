// A program that follows the user docs of the previous release keeps working, and every name that they show stays.
import { execFileSync } from 'node:child_process';
import * as ts from 'typescript/ast';
import { describe, expect, it } from 'vitest';
import { Cluster } from '../support/rig/cluster.js';
import { nameOf, nodesIn } from './compiler.js';
import { root } from './program.js';
import { publicApi } from './public-api.js';
import { parseReport } from './public-types.js';
import { runSnippet } from './snippet-runner.js';
import { intentOf, snippetsOf } from './snippets.js';

/** Release 0.5.0. */
const commit = '6043595';

const git = (...args: string[]): string => execFileSync('git', args, { cwd: root, encoding: 'utf8' });

const pages = git('ls-tree', '-r', '--name-only', commit, 'README.md', 'docs')
  .split('\n')
  .filter((file) => file.endsWith('.md') && !file.startsWith('docs/internals/'))
  .map((file) => ({ file, text: git('show', `${commit}:${file}`) }));

describe('the programs', () => {
  const programs = pages
    .flatMap(({ file, text }) => snippetsOf(`${commit}:${file}`, text))
    .filter((snippet) => intentOf(snippet).startsWith('run'));

  it('are found', () => {
    expect(programs).toHaveLength(69);
  });

  it.concurrent.for(programs)('$file:$line runs, and prints what its page shows', async (snippet) => {
    if (intentOf(snippet) === 'run') return runSnippet(snippet);
    // Programs use the same names, so on a shared server they would receive each other's jobs.
    await using cluster = await Cluster.start();
    await runSnippet(snippet, new URL(cluster.endpoints[0]!).host);
  });
});

describe('the names', () => {
  const wordsIn = (code: readonly string[] | null): Set<string> => new Set(code?.join().match(/[\w$]+/g));
  const text = pages.map((page) => page.text).join('\n');
  const shown = wordsIn(text.match(/```[^]*?```|`[^`]+`/g));
  const [deprecations] = /^## Deprecations\n[^#]+/m.exec(text)!;
  const deprecated = wordsIn(deprecations.match(/^\|[^|]+/gm));
  const before = git('show', `${commit}:test/project/public-api.txt`);

  /** Lists the exports of each entry point, as `ENTRY NAME`. */
  function exportsIn(report: string): string[] {
    return [...report.matchAll(/^== (conclave\S*)\n([^]*?)(?=^== )/gm)].flatMap(([, entry, section]) =>
      parseReport(section!)
        .statements.flatMap((each): readonly ts.Node[] =>
          ts.isVariableStatement(each) ? each.declarationList.declarations : [each],
        )
        .map((each) => `${entry} ${nameOf(each)}`),
    );
  }

  /** A member may move between types, such as to a base class, so only its name is compared. */
  function membersIn(report: string): Set<string> {
    return new Set(nodesIn(parseReport(report)).filter(ts.isClassOrTypeElement).map(nameOf));
  }

  it('of exports stay in their entry points, except the deprecated ones', () => {
    const kept = shown.difference(deprecated);
    const promised = new Set(exportsIn(before).filter((each) => kept.has(each.split(' ')[1]!)));

    expect(promised).toContain('conclave/testing World');
    expect([...promised.difference(new Set(exportsIn(publicApi())))]).toEqual([]);
  });

  it('of methods, options and fields stay', () => {
    const promised = membersIn(before).intersection(shown);

    expect(promised).toContain('fencingToken');
    expect([...promised.difference(membersIn(publicApi()))]).toEqual([]);
  });
});
