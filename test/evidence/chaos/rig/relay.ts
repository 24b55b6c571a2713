import { type ChildProcess, spawn } from 'node:child_process';
import { once } from 'node:events';
import { type AddressInfo, createServer } from 'node:net';
import { join } from 'node:path';

/** Exposes addresses in another network namespace on loopback ports of this process. */
export class Relay implements AsyncDisposable {
  /** The local port of each target, in order. */
  readonly ports: readonly number[];
  readonly #process: ChildProcess;

  private constructor(child: ChildProcess, ports: readonly number[]) {
    this.#process = child;
    this.ports = ports;
  }

  /** @param enter the command prefix that enters the namespace */
  static async start(
    enter: readonly string[],
    targets: readonly { readonly host: string; readonly port: number }[],
  ): Promise<Relay> {
    const [program, ...args] = [...enter, process.execPath, join(import.meta.dirname, 'relay-process.js')];
    const child = spawn(program, args, { stdio: ['ignore', 'ignore', 'inherit', 'ipc'] });
    const ports: number[] = [];
    try {
      for (const target of targets) ports.push(await handOver(child, target));
      return new Relay(child, ports);
    } catch (error) {
      child.kill('SIGKILL');
      throw error;
    }
  }

  async [Symbol.asyncDispose](): Promise<void> {
    if (this.#process.exitCode !== null || this.#process.signalCode !== null) return;
    const gone = once(this.#process, 'exit');
    this.#process.kill('SIGKILL');
    await gone;
  }
}

/**
 * Passes a listening server to the relay. A socket stays in its original namespace, so it remains reachable
 * from here.
 */
async function handOver(child: ChildProcess, target: object): Promise<number> {
  const server = createServer();
  server.listen(0, '127.0.0.1');
  await once(server, 'listening');
  const { port } = server.address() as AddressInfo;
  const response = Promise.race([
    once(child, 'message'),
    once(child, 'exit').then(() => {
      throw new Error('the relay exited');
    }),
  ]);
  child.send(target, server, { keepOpen: false });
  await response;
  server.close(); // the relay has its own handle
  return port;
}
