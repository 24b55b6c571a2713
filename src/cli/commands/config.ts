import { type Conclave, isConclaveError, type LiveValue, toText } from '../../index.js';
import { type Command, command } from '../command.js';
import { exitStatus, Failure } from '../failure.js';
import { compactJson, parseJson } from '../io/json.js';
import type { ValueOption } from '../args/option.js';
import { parseInt64 } from '../args/option-values.js';
import { nameOf, warn } from '../io/printing.js';
import { readStdinText } from '../io/stdin.js';
import { namespaceHint } from '../hints/other-namespaces.js';
import { warnIfSetting, warnIfUnknown } from '../hints/unknown-resource.js';
import { retrying } from '../retrying.js';

const path = {
  value: 'KEY',
  description: 'use a raw etcd key instead of NAME; the key of a setting is NAMESPACE/config/NAME/SETTING',
} as const;
const ifRevision: ValueOption<bigint> = {
  value: 'N',
  description:
    'write only if the stored value has this revision; 0 means only if no value exists (default: always write)',
  parse: parseInt64,
};
const writing = {
  statuses: { 75: 'the stored revision does not match --if-revision' },
  failures: { CONFLICT: exitStatus.notAcquired },
};

const get = command({
  name: 'config get',
  description: 'Print a configuration value.',
  examples: ['conclave config get limits'],
  operands: ['NAME'],
  options: { path },
  statuses: { 65: 'the stored value is not valid JSON', 66: 'value not found' },
  async run(conclave, { operands: [place] }, { isJson, signals }) {
    const value = conclave.config(place);
    await value.ready({ signal: signals.interruption() }).catch(async (error: unknown) => {
      if (!isConclaveError(error, 'NOT_FOUND')) throw error;
      await warnIfSetting(conclave, place, 'get --path KEY');
      const where = typeof place === 'string' ? ` ${await namespaceHint(conclave)}` : '';
      const text = `configuration value ${JSON.stringify(nameOf(place))} not found${where}`;
      throw new Failure(exitStatus.missing, text, { cause: error });
    });
    if (nameOf(place).includes('/')) await warnIfSetting(conclave, place, 'get --path KEY');
    const json = await jsonOf(conclave, value, value.current);
    printValue(isJson ? `{"value":${json},"revision":"${value.revision}"}` : json);
  },
});

const set = command({
  name: 'config set',
  description: `Set a configuration value.

Running applications that watch the value receive the update. VALUE must be JSON. Use - to read it from stdin.`,
  examples: [
    `conclave config set limits '{"perSecond":5}'`,
    'conclave config set limits - < limits.json',
    'conclave config set --path conclave/config/limits/rate 20',
  ],
  operands: ['NAME', 'VALUE'],
  options: { 'if-revision': ifRevision, path },
  statuses: { 65: 'VALUE is not valid JSON', ...writing.statuses },
  failures: writing.failures,
  async prepare({ operands: [place, text], options }) {
    const [json, source] = text === '-' ? [await readStdinText(), 'stdin'] : [text, 'VALUE'];
    return { place, value: parseJson(json, source, exitStatus.badData), options };
  },
  async run(conclave, { place, value, options }, { print }) {
    await warnIfSetting(conclave, place, 'set --path KEY VALUE');
    print({ revision: await conclave.config(place).set(value, condition(options['if-revision'])) });
  },
});

const remove = command({
  name: 'config delete',
  description: 'Delete a configuration value.',
  examples: ['conclave config delete limits'],
  operands: ['NAME'],
  options: { 'if-revision': ifRevision, path },
  ...writing,
  async run(conclave, { operands: [place], options }) {
    await warnIfSetting(conclave, place, 'delete --path KEY');
    await warnIfUnknown(conclave, { kind: 'config', place });
    await conclave.config(place).clear(condition(options['if-revision']));
  },
});

const watch = command({
  name: 'config watch',
  description: `Print a configuration value and every update.

Runs until SIGINT or SIGTERM. Stored values that are not valid JSON are reported on stderr.`,
  examples: ['conclave config watch limits'],
  operands: ['NAME'],
  options: { path },
  async run(conclave, { operands: [place] }, { isJson, signals }) {
    const value = conclave.config(place);
    await warnIfSetting(conclave, place, 'watch --path KEY');
    await signals.untilStopped(async (signal) => {
      const reporting = (async () => {
        for await (const problem of value.errors({ signal })) warn(problem);
      })();
      reporting.catch(() => {}); // any error here also stops the loop below
      for await (const each of value.changes({ signal })) {
        const json = await retrying(() => jsonOf(conclave, value, each), signal);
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
