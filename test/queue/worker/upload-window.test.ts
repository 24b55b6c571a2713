import { setImmediate as nextTurn } from 'node:timers/promises';
import { expect, it } from 'vitest';
import type { Session } from '../../../src/core/session/session.js';
import { maxRequestBytes } from '../../../src/queue/model/batch.js';
import { inUploadWindow } from '../../../src/queue/worker/upload-window.js';

const newSession = (): Session => ({ store: {} }) as Session;

it('sends large writes in FIFO order, and synchronously unless they have to wait', async () => {
  const session = newSession();
  const sent: string[] = [];
  const responses: (() => void)[] = [];
  for (const [name, share] of Object.entries({ first: 0.5, oversized: 2, fitting: 0.25, small: 0.01 }))
    void inUploadWindow(session, share * maxRequestBytes, (hasWaited) => {
      sent.push(hasWaited ? `${name} waited` : name);
      return new Promise<void>((respond) => responses.push(respond));
    });
  for (const expected of [['first', 'small'], ['oversized waited'], ['fitting waited']]) {
    expect(sent.splice(0)).toEqual(expected);
    for (const respond of responses.splice(0)) respond();
    await nextTurn();
  }
});

it('rejects and frees the window if a large write throws synchronously', async () => {
  const session = newSession();
  const failing = inUploadWindow(session, maxRequestBytes, () => {
    throw new Error('the job was lost');
  });
  await expect(failing).rejects.toThrow('the job was lost');
  expect(await inUploadWindow(session, maxRequestBytes, async (hasWaited) => hasWaited)).toBe(false);
});
