import type { OpResult } from '../../../index.js';
import { type Command, command } from '../../command.js';
import { exitStatus } from '../../failure.js';
import { printJson } from '../../io/printing.js';
import { readStdinText } from '../../io/stdin.js';
import { parseTxn } from './parse-txn.js';
import { pairAsJson } from './printing.js';

export const kvTxn: Command = command({
  name: 'kv txn',
  description: `Run an atomic conditional transaction.

The transaction is given in JSON, either as an argument or on stdin:

  {
    "if": [{ "key": "a", "value": "1" }, { "key": "b", "version": { ">": 3 } }],
    "then": [{ "put": "a", "value": "2" }, { "del": "c/", "prefix": true }],
    "else": [{ "get": "a" }]
  }

"if" lists conditions that must all be true. Each condition compares one of value, version, createRevision, modRevision
or lease. Give a plain value to test for equality, or { OPERATOR: OPERAND }, where OPERATOR is =, !=, < or >. A missing
key has version 0 and no value.

"then" and "else" list operations: { "get": KEY, "limit": N, "keysOnly": true }, { "put": KEY, "value": TEXT, "lease":
ID } or { "del": KEY }.

To select a range, add "prefix": true or "end": KEY to a condition, get or del. Write binary data as { "base64": "..." }.
Large numbers can be strings. Keys are full etcd keys; --namespace is not prepended.

Prints a JSON object with succeeded, revision and the result of each operation.`,
  examples: [`conclave kv txn '{"if":[{"key":"a","version":0}],"then":[{"put":"a","value":"1"}]}'`],
  operands: ['[JSON]'],
  options: {},
  statuses: {
    1: 'a condition was false, and the "else" branch ran',
    65: 'stdin is not valid UTF-8',
    66: 'lease not found',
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
