import { weakMemo } from '../../base/collections.js';
import { isAwaitedByTestRunner, keepProcessAlive, type Timer } from '../../base/runtime.js';
import type { Store } from '../../store/store.js';

/**
 * How long the waits of one connection keep a test process alive, in total. A limit per wait would not end a loop
 * that a test has abandoned. A script has no limit, because its loop looks the same and must finish.
 */
const testBudgetMs = 10_000;

const budgetOf = weakMemo(() => ({ leftMs: testBudgetMs, waits: 0, since: 0 }));

/** Keeps the process alive during a wait that a timer or a lease will end. On `memory:`, nothing else does. */
export function keepAliveWhileWaiting(store: Store): Timer {
  const { runtime } = store;
  if (!isAwaitedByTestRunner()) return keepProcessAlive(runtime);
  const budget = budgetOf(store);
  if (budget.waits === 0) budget.since = runtime.now();
  budget.waits++;
  const leftMs = (): number => budget.leftMs - (runtime.now() - budget.since);
  const timer = leftMs() > 0 ? runtime.setTimer(leftMs(), () => {}) : undefined;
  return {
    cancel: () => {
      timer?.cancel();
      budget.waits--;
      if (budget.waits === 0) budget.leftMs = leftMs();
    },
  };
}
