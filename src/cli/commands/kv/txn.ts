import type { OpResult } from '../../../index.js';
import { type Command, command } from '../../command.js';
import { exitStatus } from '../../failure.js';
import { printJson } from '../../io/printing.js';
import { readStdinText } from '../../io/stdin.js';
import { parseTxn } from './parse-txn.js';
import { pairAsJson } from './printing.js';

export const kvTxn: Command = command({
  name: 'kv txn',
  description: `Do several things at once, if conditions hold.

JSON says what; without it, it is read from stdin:

  {
    "if": [{ "key": "a", "value": "1" }, { "key": "b", "version": { ">": 3 } }],
    "then": [{ "put": "a", "value": "2" }, { "del": "c/", "prefix": true }],
    "else": [{ "get": "a" }]
  }

"if" lists conditions, all of which have to hold. Each compares one of value, version, createRevision, modRevision and
lease: with what it has to equal, or with { OPERATOR: OPERAND }, where OPERATOR is =, !=, < or >. A key that does not
exist has version 0, and no value.

"then" and "else" list operations: { "get": KEY, "limit": N, "keysOnly": true }, { "put": KEY, "value": TEXT, "lease":
ID } or { "del": KEY }.

Conditions, get and del take "prefix": true or "end": KEY for many keys. What is not text is { "base64": "..." }.
Large numbers may be strings. A key is the whole key: --namespace is not put in front of it.

Prints a JSON object: succeeded, revision, and the result of each operation.`,
  examples: [`conclave kv txn '{"if":[{"key":"a","version":0}],"then":[{"put":"a","value":"1"}]}'`],
  operands: ['[JSON]'],
  options: {},
  statuses: {
    1: 'the conditions did not hold, and "else" was done',
    65: 'what is read from stdin is not UTF-8',
    66: 'there is no such lease',
  },
  prepare: async ({ operands: [text] }) => parseTxn(text ?? (await readStdinText())),
  async run({ store }, parts, { signals }) {
    const { succeeded, header, responses } = await store.txn(parts, { signal: signals.interruption() });
    printJson({ succeeded, revision: header.revision, responses: responses.map(asJson) });
    return succeeded ? exitStatus.ok : exitStatus.conditionsFailed;
  },
});

function asJson(result: OpResult): Record<string, unknown> {
  switch (result.kind) {
    case 'get':
      return { get: { count: result.count, more: result.more, kvs: result.kvs.map((kv) => pairAsJson(kv)) } };
    case 'remove':
      return { del: { deleted: result.deleted } };
    case 'put':
      return { put: {} };
    case 'txn':
      return { txn: { succeeded: result.succeeded, responses: result.responses.map(asJson) } };
  }
}
