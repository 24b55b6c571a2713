import { expect, it } from 'vitest';
import { startServer } from '../support/rig/server.js';
import { documentedSnippets, runSnippet } from './snippet-runner.js';
import { intentOf } from './snippets.js';

it('the documented snippets that need etcd print what their pages show', { timeout: 120_000 }, async () => {
  await using server = await startServer();
  const { host } = new URL(server.endpoints[0]!);
  const failures: unknown[] = [];
  for (const snippet of documentedSnippets().filter((each) => intentOf(each) === 'run on etcd'))
    await runSnippet(snippet, host).catch((error: unknown) => failures.push(error));
  expect(failures).toEqual([]);
});
