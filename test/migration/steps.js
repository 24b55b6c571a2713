// The steps that the programs of all libraries share.
import { ok } from 'node:assert';
import { setTimeout as sleep } from 'node:timers/promises';
import { eventually } from '../support/eventually.js';

export { sleep };
export const hourMs = 3_600_000;

export function fail() {
  throw new Error('failed');
}

export function until(condition) {
  return eventually(async () => ok(await condition(), `timed out waiting for ${condition}`));
}

/** Resolves to the result of a call, or to the class name of its error. */
export async function outcomeOf(call) {
  try {
    return await call();
  } catch (error) {
    return error.name;
  }
}

/** Returns a handler that records its `peak` concurrency. Its calls last until `expected` have overlapped. */
export function overlapping(expected) {
  let running = 0;
  const handler = async () => {
    handler.peak = Math.max(handler.peak ?? 0, ++running);
    await until(() => handler.peak >= expected);
    await sleep(200);
    running--;
  };
  return handler;
}

/** Resolves to the length of a list once it has reached `expected`, and has had time to exceed it. */
export async function finalLength(list, expected) {
  await until(() => list.length >= expected);
  await sleep(500);
  return list.length;
}
