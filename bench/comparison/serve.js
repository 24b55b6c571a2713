import { createInterface } from 'node:readline';

/**
 * Runs in a worker process. Executes one command per line of stdin, and responds to each with one line.
 * Resolves when stdin closes.
 *
 * @param {Record<string, (argument: any) => unknown>} orders the handlers, by command name
 */
export async function serve(orders) {
  for await (const line of createInterface({ input: process.stdin })) {
    const [[order, argument]] = Object.entries(JSON.parse(line));
    console.log(JSON.stringify((await orders[order](argument)) ?? null));
  }
}
