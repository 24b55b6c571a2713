// The protocol between a test (client.ts) and a child process that uses the built package. All messages are
// JSON lines. Commands arrive on stdin as `{ id, command, ...arguments }`. Responses go to stdout as
// `{ id, result }` or `{ id, error }`, and events as `{ event, ... }`.
import { createInterface } from 'node:readline';

/** @param {object} line */
export function send(line) {
  process.stdout.write(
    JSON.stringify(line, (_, value) => (typeof value === 'bigint' ? String(value) : value)) + '\n',
  );
}

/** @param {any} error */
export function describe(error) {
  const { code, reason, name, key, message } = error ?? {};
  return { code, reason, name, key, message: String(message) };
}

/**
 * Serves commands until SIGTERM, then calls `close`. The process must then exit on its own.
 *
 * @param {Record<string, (args: any) => unknown>} commands
 * @param {() => Promise<void>} close
 */
export function serve(commands, close) {
  const input = createInterface({ input: process.stdin });
  input.on('line', (line) => {
    const { id, command, ...args } = JSON.parse(line);
    void (async () => commands[command]?.(args))().then(
      (result) => send({ id, result: result ?? null }),
      (error) => send({ id, error: describe(error) }),
    );
  });
  // The parent process is gone.
  input.on('close', () => process.exit(1));

  process.once('SIGTERM', async () => {
    await close();
    send({ event: 'closed', resources: process.getActiveResourcesInfo() });
    // After this point, only a resource leaked by the library could keep the process alive.
    input.removeAllListeners('close');
    input.close();
    process.stdin.destroy();
  });
}

/** Pauses this process with SIGSTOP. Returns the length of the pause after the process is resumed. */
export function stall() {
  const stoppedAt = performance.now();
  process.kill(process.pid, 'SIGSTOP');
  // The signal may be delivered with a short delay, so spin until it has taken effect.
  while (performance.now() < stoppedAt + 50);
  return performance.now() - stoppedAt;
}
