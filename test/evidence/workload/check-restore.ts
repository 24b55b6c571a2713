/** Lets the checkers of a queue compare a run with the history that has survived a restore. */
import { numberOf, textOf } from '../history/facts.js';
import { aftereffectsMs, healedAt, latencyOf, restored, stepMs } from '../history/injected-faults.js';
import { type Facts, type Note, notesOf, type Operation } from '../history/record.js';
import type { JobsEvidence } from './check-jobs.js';

/** failures.md: a holder notices an undetected restore within the TTL or this time, whichever is longer. */
const noticeMs = 10_000;
const delaysNoRead = ['restore', restored, 'dropEvents', 'noSpace'];

/**
 * Omits what the restore has erased. A call that may have taken effect between the snapshot and the restore gets an
 * unknown outcome. A later call keeps its outcome, so it must not succeed under an erased claim.
 */
export function surviving(evidence: JobsEvidence, restore: Note): JobsEvidence {
  const stored = new Set(evidence.jobs.map(({ id }) => id));
  const operations = evidence.operations.flatMap((operation): Operation | [] => {
    const { call, input, output, outcome, invokedAt, returnedAt } = operation;
    if (call === 'receive') return isErased(output, 'token', restore) ? [] : operation;
    const mayBeErased = invokedAt < restore.at && returnedAt > numberOf(restore.facts, 'savedAt');
    const isConfirmed = outcome === 'ok' && !mayBeErased && ['enqueue', 'ack', 'nack'].includes(call);
    if ('id' in input && !stored.has(textOf(input, 'id')) && !isConfirmed && call !== 'enqueue') return [];
    if (!mayBeErased) return operation;
    const error = returnedAt < restore.at ? operation.error : undefined;
    return { ...operation, outcome: 'unknown', returnedAt: Infinity, error };
  });
  const entries = evidence.entries.filter(
    (each) => each.kind !== 'note' || !isErased(each.facts, 'revision', restore),
  );
  return { ...evidence, operations, entries };
}

/** Checks that a handler whose claim the restore has erased is aborted in time. Handlers end when they are aborted. */
export function* unnoticedLosses(
  { entries, faults, ttlMs, clocks }: JobsEvidence,
  restore: Note,
): Generator<string> {
  const notes = notesOf(entries);
  for (const { what, client, facts, at } of notes) {
    if (what !== 'handler started' || !isErased(facts, 'token', restore)) continue;
    const ended = notes.find(
      (each) =>
        each.what === 'handler ended' &&
        each.facts['id'] === facts['id'] &&
        each.facts['token'] === facts['token'],
    );
    if (!ended && faults.mayHaveCrashed({ from: 0, to: Infinity }, client)) continue;
    const delaying = faults.delaying({ from: restore.at, to: Infinity }, client);
    const latencyMs = latencyOf(delaying.filter((fault) => !delaysNoRead.includes(fault.what)));
    const readableAt =
      latencyMs < Infinity
        ? restore.at + 4 * latencyMs
        : Math.max(healedAt(entries) + aftereffectsMs, faults.awaitsResponseUntil(client));
    const from = Math.max(at, readableAt);
    const limit = from + Math.max(ttlMs, noticeMs) * (clocks?.maxRate ?? 1) + stepMs;
    if ((ended?.at ?? Infinity) > limit)
      yield `${client} ran ${textOf(facts, 'id')} until ${ended?.at}, although its claim was erased at ${restore.at}`;
  }
}

function isErased(facts: Facts, name: string, restore: Note): boolean {
  const revision = Number(facts[name]);
  return numberOf(restore.facts, 'keptUpTo') < revision && revision <= numberOf(restore.facts, 'erasedUpTo');
}
