import { readFileSync } from 'node:fs';

/** Lists the methods of the main entry point that return a promise, such as `Queue.enqueue`. */
export function asyncMethods(): string[] {
  const api = readFileSync('test/project/public-api.txt', 'utf8').replace(
    /^== conclave\/[^]*^== not exported/m,
    '',
  );
  return [...api.matchAll(/^(?:type of )?class (\w+).*\{\n([^]*?)^\}/gm)].flatMap(([, owner, body]) =>
    body!
      .split(/^ {4}(?=[\w[])/m)
      .flatMap((member) => /^\w+(?=[(<][^]*\): Promise<)/.exec(member)?.[0] ?? [])
      .map((method) => `${owner}.${method}`),
  );
}
