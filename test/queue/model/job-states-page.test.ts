import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { type State, waitingStates } from '../../../src/queue/model/state.js';
import { type TransitionRule, transitions } from '../../../src/queue/model/table.js';

const page = join(import.meta.dirname, '../../../docs/reference/queues.md');
const rules: readonly (readonly [string, TransitionRule])[] = Object.entries(transitions);
const isWaiting = (state: State): boolean => (waitingStates as readonly State[]).includes(state);
const merged = (state: State): string => (isWaiting(state) ? 'waiting' : state);

/** Draws one edge per pair of states, labeled with all of its causes. */
function diagram(edgeOf: (rule: TransitionRule, from: State, to: State) => string | undefined): string {
  const edges = new Map<string, Set<string>>();
  for (const [cause, rule] of rules) {
    const targets = rule.to === 'same' ? [] : rule.to;
    for (const edge of rule.from.flatMap((from) => targets.flatMap((to) => edgeOf(rule, from, to) ?? [])))
      edges.set(edge, (edges.get(edge) ?? new Set<string>()).add(cause));
  }
  const lines = [...edges].map(([edge, causes]) => `  ${edge}: ${[...causes].join(', ')}`);
  return ['```mermaid', 'stateDiagram-v2', ...lines, '```'].join('\n');
}

const generated: Readonly<Record<string, string>> = {
  lifecycle: diagram((_, from, to) =>
    isWaiting(from) && isWaiting(to) ? undefined : `${merged(from)} --> ${merged(to)}`,
  ),
  waiting: diagram(({ from: sources }, from, to) =>
    sources.length === 1 && isWaiting(from) && isWaiting(to) ? `${from} --> ${to}` : undefined,
  ),
};

it('documents the transition table (run vitest with --update to regenerate the page)', async () => {
  const current = readFileSync(page, 'utf8').replace(
    /(<!-- generated: (\w+) -->\n)[^]*?(<!-- end -->)/g,
    (_, start: string, name: string, end: string) => `${start}${generated[name]}\n\n${end}`,
  );

  await expect(current).toMatchFileSnapshot(page);
});
