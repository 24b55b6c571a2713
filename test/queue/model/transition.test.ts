import { expect, it } from 'vitest';
import { QueueLayout } from '../../../src/queue/model/keys.js';
import { waitingAt } from '../../../src/queue/model/location.js';
import { transition } from '../../../src/queue/model/transition.js';

const layout = new QueueLayout('conclave', 'q');
const delayed = waitingAt(layout, layout.delayedAt(5, 'a'), undefined)!;

it('a transition that the table does not list is rejected', () => {
  const to = { kind: 'completed', at: 0, lease: undefined } as const;

  expect(() => transition(layout, { cause: 'ack', from: delayed, to })).toThrow(/delayed to completed/);
  expect(() => transition(layout, { cause: 'cancel', from: delayed, to })).toThrow(/delayed to completed/);
  expect(() => transition(layout, { cause: 'cancel', from: delayed })).toThrow(/same state/);
});
