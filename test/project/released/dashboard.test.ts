import { expect, it } from 'vitest';
import { prefix, remove } from '../../../src/index.js';
import { createUi } from '../../../src/dashboard/ui/index.js';
import { isFormat2 } from '../../support/queue-format.js';
import { OldStore, recordedSince } from './stored.js';

const jobs = { namespace: 'conclave', kind: 'queue', name: 'jobs' };
/** A view, and a text that it must show. */
const views = [
  [{ view: 'locks' }, '"held"'],
  [{ view: 'elections' }, '"boss"'],
  [{ view: 'groups' }, '"indexers"'],
  [{ view: 'gates' }, '"maintenance"'],
  [{ view: 'barriers' }, '"waiting"'],
  [{ view: 'queues' }, '"orphans"'],
  [{ view: 'queue', thing: jobs, state: 'ready' }, '"id":"urgent"'],
  [{ view: 'queue', thing: jobs, state: 'grouped' }, '"id":"grouped"'],
  [{ view: 'queue', thing: jobs, state: 'delayed' }, '"id":"retried"'],
  [{ view: 'queue', thing: jobs, state: 'running' }, '"id":"stopping"'],
  [{ view: 'queue', thing: jobs, state: 'dead' }, '"id":"crashed"'],
  [{ view: 'job', thing: jobs, id: 'failed' }, 'no such address'],
] as const;

it.each(recordedSince())('the dashboard shows what %s has stored', async (_, release) => {
  await using old = await OldStore.open(release);
  if (isFormat2()) await convertQueues(old);
  const ui = createUi(old.client);
  try {
    for (const [view, text] of views) {
      const request = new Request(`http://localhost/live?request=${JSON.stringify(view)}`);
      expect(await old.world.run(ui.fetch(request).then(firstEventOf))).toContain(text);
    }
  } finally {
    await old.world.run(ui.close());
  }
});

/** Stops only the workers of the queues that the views show, because the other views need the old processes. */
async function convertQueues({ client, world }: OldStore): Promise<void> {
  const claims = ['running', 'stopping'].map((id) => remove(prefix(`conclave/queue/jobs/active/${id}/`)));
  await world.store.txn({ then: claims });
  for (const name of ['jobs', 'orphans']) await world.run(client.queue(name).inspect());
}

async function firstEventOf({ body }: Response): Promise<string> {
  for await (const chunk of body as AsyncIterable<Uint8Array>) {
    const text = Buffer.from(chunk).toString();
    if (text.startsWith('data: ')) return text;
  }
  throw new Error('the stream closed without a view');
}
