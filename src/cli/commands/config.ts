import { type Conclave, isConclaveError, type LiveValue, toText } from '../../index.js';
import { type Command, command } from '../command.js';
import { exitStatus, Failure } from '../failure.js';
import { compactJson, parseJson } from '../io/json.js';
import type { ValueOption } from '../args/option.js';
import { parseInt64 } from '../args/option-values.js';
import { nameOf, warn } from '../io/printing.js';
import { readStdinText } from '../io/stdin.js';
import { whereabouts } from '../hints/other-namespaces.js';

const path = {
  value: 'KEY',
  description: 'instead of NAME: a raw etcd key; that of a setting is NAMESPACE/config/NAME/SETTING',
} as const;
const ifRevision: ValueOption<bigint> = {
  value: 'N',
  description:
    'only if what is stored has this revision, or with 0 if nothing is stored; by default in any case',
  parse: parseInt64,
};
const writing = {
  statuses: { 75: 'something else is stored than --if-revision says' },
  failures: { CONFLICT: exitStatus.notAcquired },
};

const get = command({
  name: 'config get',
  description: 'Print a value of configuration.',
  examples: ['conclave config get limits'],
  operands: ['NAME'],
  options: { path },
  statuses: { 65: 'what is stored is not JSON', 66: 'nothing is stored' },
  async run(conclave, { operands: [place] }, { isJson, signals }) {
    const value = conclave.config(place);
    await value.ready({ signal: signals.interruption() }).catch(async (error: unknown) => {
      if (!isConclaveError(error, 'NOT_FOUND')) throw error;
      const where = typeof place === 'string' ? ` ${await whereabouts(conclave)}` : '';
      const text = `nothing is stored as ${JSON.stringify(nameOf(place))}${where}`;
      throw new Failure(exitStatus.missing, text, { cause: error });
    });
    const json = await jsonOf(conclave, value, value.current);
    printValue(isJson ? `{"value":${json},"revision":"${value.revision}"}` : json);
  },
});

const set = command({
  name: 'config set',
  description: `Store a value, which running programs follow.

VALUE is JSON. If it is -, it is read from stdin.`,
  examples: [`conclave config set limits '{"perSecond":5}'`, 'conclave config set limits - < limits.json'],
  operands: ['NAME', 'VALUE'],
  options: { 'if-revision': ifRevision, path },
  statuses: { 65: 'VALUE is not JSON', ...writing.statuses },
  failures: writing.failures,
  async prepare({ operands: [place, text], options }) {
    const [json, source] = text === '-' ? [await readStdinText(), 'stdin'] : [text, 'VALUE'];
    return { place, value: parseJson(json, source, exitStatus.badData), options };
  },
  async run(conclave, { place, value, options }, { print }) {
    print({ revision: await conclave.config(place).set(value, condition(options['if-revision'])) });
  },
});

const remove = command({
  name: 'config delete',
  description: 'Remove a value.',
  examples: ['conclave config delete limits'],
  operands: ['NAME'],
  options: { 'if-revision': ifRevision, path },
  ...writing,
  async run(conclave, { operands: [place], options }) {
    await conclave.config(place).clear(condition(options['if-revision']));
  },
});

const watch = command({
  name: 'config watch',
  description: `Print a value, and every later one.

It goes on until SIGINT or SIGTERM. If something is stored that is not JSON, stderr says so.`,
  examples: ['conclave config watch limits'],
  operands: ['NAME'],
  options: { path },
  async run(conclave, { operands: [place] }, { isJson, signals }) {
    const value = conclave.config(place);
    await signals.untilStopped(async (signal) => {
      const reporting = (async () => {
        for await (const problem of value.errors({ signal })) warn(problem);
      })();
      reporting.catch(() => {}); // any error here also stops the loop below
      for await (const each of value.changes({ signal })) {
        const json = await jsonOf(conclave, value, each);
        printValue(isJson ? `{"value":${json}}` : json);
      }
    });
  },
});

export const configCommands: readonly Command[] = [get, set, remove, watch];

function condition(revision: bigint | undefined): { readonly ifRevision: bigint } | { readonly force: true } {
  return revision === undefined ? { force: true } : { ifRevision: revision };
}

/**
 * Returns the value as JSON. JavaScript rounds large numbers, so a value that may contain one is printed from
 * the stored text, unless that text has changed in the meantime.
 */
async function jsonOf(
  { store }: Conclave,
  { key, revision }: LiveValue<unknown>,
  value: unknown,
): Promise<string> {
  const json = JSON.stringify(value);
  if (!/\d{16}|e\+/.test(json)) return json;
  const [stored] = (await store.get(key)).kvs;
  return stored?.modRevision === revision ? compactJson(toText(stored.value)) : json;
}

/** Prints JSON with its control characters escaped, so that it cannot affect the terminal. */
function printValue(json: string): void {
  const text = json.replace(/[\p{Cc}\p{Cf}\p{Zl}\p{Zp}]/gu, (character) =>
    Array.from({ length: character.length }, (_, i) => {
      return `\\u${character.charCodeAt(i).toString(16).padStart(4, '0')}`;
    }).join(''),
  );
  process.stdout.write(`${text}\n`);
}
