/** An outbox whose table is stored in etcd, so that it outlives crashes and appears in the history. */
import { compare, get, prefix, put, remove } from '../../../../src/index.js';
import { type OutboxRow, relayOutbox } from '../../../../src/integrations/outbox/index.js';
import type { Payload } from '../../history/jobs/payload.js';
import type { Actor } from './actor.js';

export const rowPrefix = 'app/outbox/row/';

export async function insertRow(actor: Actor): Promise<void> {
  const value = actor.payload('enqueue');
  // The marker keeps a late duplicate request from inserting the row again.
  const marker = `app/outbox/inserted/${value.tag}`;
  await actor.call('insert', { tag: value.tag }, () =>
    actor.context.conclave.store.txn({
      if: [compare.createRevision(marker, '=', 0n)],
      then: [put(marker, ''), put(rowPrefix + value.tag, JSON.stringify(value))],
    }),
  );
}

/** Runs a relay until `signal` aborts. */
export function relay(actor: Actor, signal: AbortSignal): Promise<void> {
  const { store } = actor.context.conclave;
  return actor.call('relay', {}, () =>
    relayOutbox({
      queue: actor.queue,
      name: 'table',
      read: (limit) => readRows(actor, limit),
      remove: (ids) => store.txn({ then: ids.map((id) => remove(rowPrefix + id)) }),
      pollMs: 200,
      onError: () => {},
      signal,
    }),
  );
}

export async function readRows({ context }: Actor, limit: number): Promise<OutboxRow<Payload, string>[]> {
  // A relay must read from the primary. The deletion makes this a write, which a lagging member cannot serve.
  const { responses } = await context.conclave.store.txn({
    then: [get(prefix(rowPrefix), { limit }), remove('app/outbox/nothing')],
  });
  const kvs = responses.flatMap((response) => (response.kind === 'get' ? response.kvs : []));
  return kvs.map((kv) => {
    const value = JSON.parse(Buffer.from(kv.value).toString()) as Payload;
    return { id: value.tag, value, options: value.options };
  });
}
