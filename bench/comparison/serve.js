import { createInterface } from 'node:readline';

/**
 * Runs in a worker process. Executes one command per line of stdin, and responds to each with one line.
 * Resolves when stdin closes.
 *
 * @param {Record<string, (argument: any) => unknown>} commands the handlers, by command name
 */
export async function serve(commands) {
  for await (const line of createInterface({ input: process.stdin })) {
    const [[command, argument]] = Object.entries(JSON.parse(line));
    console.log(JSON.stringify((await commands[command](argument)) ?? null));
  }
}
