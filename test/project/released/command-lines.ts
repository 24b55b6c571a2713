import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { fixtures } from './released.js';

const path = join(fixtures, 'command-lines.txt');
const exchange = /^\$ (.+)\n((?:[0-9a-f]{7} .+\n)*)/gm;

/** The result of a command line in one release. */
export interface Recorded {
  readonly commit: string;
  readonly status: number;
  /** The JSON fields that no earlier release printed, as in `holders[].key:string`. */
  readonly fields: readonly string[];
}

export function commandLines(): [command: string, results: Recorded[]][] {
  return [...readFileSync(path, 'utf8').matchAll(exchange)].map(([, command = '', lines = '']) => [
    command,
    (lines.match(/.+/g) ?? []).map((line) => {
      const [commit = '', status = '', ...fields] = line.split(' ');
      return { commit, status: Number(status), fields };
    }),
  ]);
}

/** Appends a result to the command line at this index. */
export function record(index: number, { commit, status, fields }: Recorded): void {
  let at = 0;
  const line = `${[commit, status, ...fields].join(' ')}\n`;
  writeFileSync(
    path,
    readFileSync(path, 'utf8').replace(exchange, (text) => (at++ === index ? text + line : text)),
  );
}
