import { createInterface } from 'node:readline';
import { Readable } from 'node:stream';
import { expect, it } from 'vitest';
import { put } from '../../../src/store/model/operations.js';
import { type DevServer, devServer } from '../../../src/testing/index.js';
import { manualTimers } from '../../transport/etcd/fixture.js';

interface WatchResponse {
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
async function* watch({ address }: DevServer, ...requests: readonly object[]): AsyncGenerator<WatchResponse> {
  const leaving = new AbortController();
  const body = requests.map((request) => `${JSON.stringify(request)}\n`).join('');
  const { body: response } = await fetch(`${address}/v3/watch`, {
    method: 'POST',
    body,
    signal: leaving.signal,
  });
  const lines = createInterface({ input: Readable.fromWeb(response as never) });
  lines.on('error', () => {}); // caused by the abort
  try {
    for await (const line of lines) yield (JSON.parse(line) as { result: WatchResponse }).result;
  } finally {
    leaving.abort();
  }
}

async function next(responses: AsyncGenerator<WatchResponse>): Promise<WatchResponse> {
  return (await responses.next()).value as WatchResponse;
}

it('assigns watch ids from 0, skipping the ids that the client chose', async () => {
  await using server = await devServer();
  const create = (watch_id: number): object => ({ create_request: { ...allKeys, watch_id } });
  const responses = watch(server, create(1), create(0), create(0), create(7));
  const ids = [
    await next(responses),
    await next(responses),
    await next(responses),
    await next(responses),
  ].map(({ watch_id = '0' }) => watch_id);
  expect(ids).toEqual(['1', '0', '2', '7']);
  await responses.return(undefined);
});

it('sends progress notifications to an idle watch', async () => {
  await using server = await devServer({ progressNotifyMs: 20 });
  const responses = watch(server, { create_request: { key: 'YQ==', progress_notify: true } });
  expect(await next(responses)).toMatchObject({ created: true });
  server.engine.execute('put', put('b', ''));
  let last = await next(responses);
  while (last.header.revision !== '2') last = await next(responses);
  expect(last.events).toBeUndefined();
  await responses.return(undefined);
});

it('sends a progress notification after the first interval, and skips one only after an event', async () => {
  const { runtime, clock } = manualTimers();
  await using server = await devServer({ runtime, progressNotifyMs: 1_000 });
  const responses = watch(server, { create_request: { key: 'YQ==', progress_notify: true } });
  expect(await next(responses)).toMatchObject({ created: true });
  await clock.advance(1_000);
  server.engine.execute('put', put('a', ''));
  expect((await next(responses)).events).toBeUndefined();
  expect((await next(responses)).events).toHaveLength(1);

  await clock.advance(1_000);
  server.engine.execute('put', put('b', ''));
  await clock.advance(1_000);
  expect(await next(responses)).toMatchObject({ header: { revision: '3' } });
  await responses.return(undefined);
});

it('fragments a large revision on request', async () => {
  await using server = await devServer();
  for (const key of 'abcd') server.engine.execute('put', put(key, Buffer.alloc(700 * 1024)));
  const responses = watch(server, { create_request: { ...allKeys, start_revision: 2, fragment: true } });
  expect(await next(responses)).toMatchObject({ created: true });
  const pieces = [await next(responses), await next(responses)];
  expect(pieces.map(({ fragment = false, events }) => [fragment, events?.length])).toEqual([
    [true, 2],
    [false, 2],
  ]);
  await responses.return(undefined);
});
