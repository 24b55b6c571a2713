import { afterAll, beforeAll, it } from 'vitest';
import { type Server, startServer } from '../support/rig/server.js';
import { documentedSnippets, runSnippet } from './snippet-runner.js';
import { intentOf } from './snippets.js';

const runnable = documentedSnippets().filter((snippet) => intentOf(snippet) === 'run on etcd');

let shared: Server;

beforeAll(async () => {
  shared = await startServer();
});
afterAll(() => shared.dispose());

it.concurrent.each(runnable.map((snippet) => [`${snippet.file}:${snippet.line}`, snippet] as const))(
  '%s runs on a server, and prints what its page shows',
  async (_, snippet) => {
    // On the shared server, `conclave ls` would list the locks of other snippets.
    await using own = snippet.language === 'bash' ? await startServer() : undefined;
    await runSnippet(snippet, new URL((own ?? shared).endpoints[0]!).host);
  },
);
