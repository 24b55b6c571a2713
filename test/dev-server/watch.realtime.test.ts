import { createInterface } from 'node:readline';
import { Readable } from 'node:stream';
import { expect, it } from 'vitest';
import { put } from '../../src/store/model/operations.js';
import { type DevServer, devServer } from '../../src/testing/index.js';
import { manualTimers } from '../transport/etcd/fixture.js';

interface Told {
  readonly header: { readonly revision: string };
  readonly watch_id?: string;
  readonly created?: boolean;
  readonly fragment?: boolean;
  readonly events?: readonly object[];
}

const allKeys = { key: 'AA==', range_end: 'AA==' };

/**
 * Yields watch responses through the JSON gateway, because Conclave's own client does not use every watch
 * feature.
 */
async function* watch({ address }: DevServer, ...requests: readonly object[]): AsyncGenerator<Told> {
  const leaving = new AbortController();
  const body = requests.map((request) => `${JSON.stringify(request)}\n`).join('');
  const { body: answer } = await fetch(`${address}/v3/watch`, {
    method: 'POST',
    body,
    signal: leaving.signal,
  });
  const lines = createInterface({ input: Readable.fromWeb(answer as never) });
  lines.on('error', () => {}); // caused by the abort
  try {
    for await (const line of lines) yield (JSON.parse(line) as { result: Told }).result;
  } finally {
    leaving.abort();
  }
}

async function next(told: AsyncGenerator<Told>): Promise<Told> {
  return (await told.next()).value as Told;
}

it('assigns watch ids from 0, skipping the ids that the client chose', async () => {
  await using server = await devServer();
  const create = (watch_id: number): object => ({ create_request: { ...allKeys, watch_id } });
  const told = watch(server, create(1), create(0), create(0), create(7));
  const ids = [await next(told), await next(told), await next(told), await next(told)].map(
    ({ watch_id = '0' }) => watch_id,
  );
  expect(ids).toEqual(['1', '0', '2', '7']);
  await told.return(undefined);
});

it('sends progress notifications to an idle watch', async () => {
  await using server = await devServer({ progressNotifyMs: 20 });
  const told = watch(server, { create_request: { key: 'YQ==', progress_notify: true } });
  expect(await next(told)).toMatchObject({ created: true });
  server.engine.execute('put', put('b', ''));
  let last = await next(told);
  while (last.header.revision !== '2') last = await next(told);
  expect(last.events).toBeUndefined();
  await told.return(undefined);
});

it('sends a progress notification after the first interval, and skips one only after an event', async () => {
  const { runtime, clock } = manualTimers();
  await using server = await devServer({ runtime, progressNotifyMs: 1_000 });
  const told = watch(server, { create_request: { key: 'YQ==', progress_notify: true } });
  expect(await next(told)).toMatchObject({ created: true });
  await clock.advance(1_000);
  server.engine.execute('put', put('a', ''));
  expect((await next(told)).events).toBeUndefined();
  expect((await next(told)).events).toHaveLength(1);

  await clock.advance(1_000);
  server.engine.execute('put', put('b', ''));
  await clock.advance(1_000);
  expect(await next(told)).toMatchObject({ header: { revision: '3' } });
  await told.return(undefined);
});

it('fragments a large revision on request', async () => {
  await using server = await devServer();
  for (const key of 'abcd') server.engine.execute('put', put(key, Buffer.alloc(700 * 1024)));
  const told = watch(server, { create_request: { ...allKeys, start_revision: 2, fragment: true } });
  expect(await next(told)).toMatchObject({ created: true });
  const pieces = [await next(told), await next(told)];
  expect(pieces.map(({ fragment = false, events }) => [fragment, events?.length])).toEqual([
    [true, 2],
    [false, 2],
  ]);
  await told.return(undefined);
});
