import { it } from 'vitest';
import { startServer } from '../support/rig/server.js';
import { documentedSnippets, runSnippet } from './snippet-runner.js';
import { intentOf } from './snippets.js';

const runnable = documentedSnippets().filter((snippet) => intentOf(snippet) === 'run on etcd');

// Dev servers share this event loop. On Windows, `spawn` blocks it, and concurrent starts can exceed the connect timeout.
const concurrent = process.platform !== 'win32';

it.for(runnable.map((snippet) => [`${snippet.file}:${snippet.line}`, snippet] as const))(
  '%s runs on a server, and prints what its page shows',
  { concurrent },
  async ([, snippet], { skip }) => {
    skip(snippet.language === 'bash' && process.platform === 'win32', 'Windows lacks bash');
    // Snippets use the same names, so on a shared server they would receive each other's jobs.
    await using server = await startServer();
    await runSnippet(snippet, new URL(server.endpoints[0]!).host);
  },
);
