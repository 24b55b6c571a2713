import { it } from 'vitest';
import { startServer } from '../support/rig/server.js';
import { documentedSnippets, runSnippet } from './snippet-runner.js';
import { intentOf } from './snippets.js';

const runnable = documentedSnippets().filter((snippet) => intentOf(snippet) === 'run on etcd');

it.concurrent.for(runnable.map((snippet) => [`${snippet.file}:${snippet.line}`, snippet] as const))(
  '%s runs on a server, and prints what its page shows',
  async ([, snippet], { skip }) => {
    skip(snippet.language === 'bash' && process.platform === 'win32', 'Windows lacks bash');
    // Snippets use the same names, so on a shared server they would receive each other's jobs.
    await using server = await startServer();
    await runSnippet(snippet, new URL(server.endpoints[0]!).host);
  },
);
