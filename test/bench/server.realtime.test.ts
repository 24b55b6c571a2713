import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it, vi } from 'vitest';
import { root } from '../project/program.js';
import { pollOptions } from '../support/rig/timeouts.js';

/** Starts a benchmark server, prints its data directory and keeps running. */
const program = `
  import { Server } from ${JSON.stringify(join(root, 'bench/comparison/server.js'))};
  const listen = (folder, port) => ['-e', \`require('net').createServer().listen(\${port}, '127.0.0.1')\`];
  const { folder } = await Server.start(process.execPath, { scheme: 'http', flags: listen });
  process.stdout.write(folder);
  setInterval(() => {}, 1_000);
`;

it("a server's data is removed when the benchmark's process group is killed", async () => {
  const bench = spawn(process.execPath, ['--input-type=module', '-e', program], { detached: true });
  const [folder] = (await once(bench.stdout, 'data')).map(String) as [string];
  expect(existsSync(folder)).toBe(true);

  process.kill(-bench.pid!, 'SIGKILL');

  await vi.waitFor(() => expect(existsSync(folder)).toBe(false), pollOptions);
});
