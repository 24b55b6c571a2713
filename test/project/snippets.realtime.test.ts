import { describe, expect, it } from 'vitest';
import { document } from './documents.js';
import { documentedSnippets, runSnippet } from './snippet-runner.js';
import { intentOf, snippetsOf, type Snippet } from './snippets.js';

function js(code: string, output?: string): Snippet {
  return {
    file: 'a.md',
    line: 1,
    language: 'js',
    code,
    comments: ['run'],
    ...(output === undefined ? {} : { output }),
  };
}

const runnable = documentedSnippets().filter((snippet) => intentOf(snippet) === 'run');

it.each(runnable.map((snippet) => [`${snippet.file}:${snippet.line}`, snippet] as const))(
  '%s runs, and prints what its page shows',
  (_, snippet) => runSnippet(snippet),
);

it("the example on the site's home page runs", async () => {
  const { file, text } = document('site/home-example.md');
  const [example] = snippetsOf(file, text);
  await runSnippet({ ...example!, comments: ['until SIGTERM'], output: 'token …\nsending { order: 42 }' });
});

describe('a snippet', () => {
  it('fails when it throws', async () => {
    await expect(runSnippet(js('throw new Error("boom")'))).rejects.toThrow('boom');
  });

  it('fails when its output differs', async () => {
    await expect(runSnippet(js('console.log(1)', '2'))).rejects.toThrow('a.md:1');
  });

  it.each([
    ['does not handle SIGTERM', '', 'killed by SIGTERM'],
    ['exits with an error', "process.on('SIGTERM', () => process.exit(3));", 'exit status 3'],
    ['prints more', "process.on('SIGTERM', () => { console.log('more'); process.exit(); });", 'a.md:1'],
  ])('fails as a service that %s', async (_, listener, message) => {
    const service = js(`${listener} setInterval(() => {}, 1_000); console.log('up');`, 'up');
    await expect(runSnippet({ ...service, comments: ['until SIGTERM'] })).rejects.toThrow(message);
  });

  it('can be TypeScript with `await using`', async () => {
    const code = `await using it = { async [Symbol.asyncDispose](): Promise<void> { console.log('gone'); } };
      console.log(typeof it as string);`;
    await runSnippet({ ...js(code, 'object\ngone'), language: 'ts' });
  });

  it('can be a shell command', async () => {
    await runSnippet({ ...js('echo $((6 * 7)) | cat', '42'), language: 'bash' });
    await expect(runSnippet({ ...js('false | cat'), language: 'bash' })).rejects.toThrow('exit status 1');
  });
});
