import type { Mutant } from './mutant.js';

export const configMutants: readonly Mutant[] = [
  {
    name: 'config: a full buffer drops the latest value',
    file: 'src/base/pipe.ts',
    find: 'if (this.#items.length > this.#limit) this.#items.shift();',
    replace: 'if (this.#items.length > this.#limit) this.#items.pop();',
    test: 'config-8',
  },
  {
    name: 'config: an unconfirmed value is reported as fresh',
    file: 'src/config/config-watcher.ts',
    find: 'return this.#connection.runtime.now() - this.#confirmedAt;',
    replace:
      'return Math.min(this.#connection.runtime.now() - this.#confirmedAt, this.#lastState ? 1 : Infinity);',
    test: 'config-6',
  },
  {
    name: 'config: a rejected read stops the watcher permanently',
    file: 'src/config/config-watcher.ts',
    find: 'for (const each of [...broadcasts, this.#states]) each.fail(error);',
    replace: 'for (const each of [...broadcasts, this.#states]) each.fail(error);\n        break;',
    test: 'config-10',
  },
  {
    name: 'settings: an old invalid value is reported again',
    file: 'src/config/live-settings.ts',
    find: 'if (this.#watcher.lastState && existing?.modRevision === modRevision) return [name, existing];',
    replace: '',
    test: 'config-5',
  },
  {
    name: 'settings: a deleted and re-created setting keeps its old value',
    file: 'src/config/live-settings.ts',
    find: 'existing && existing.modRevision >= kv.createRevision ? existing.valid : undefined',
    replace: 'existing?.valid',
    test: 'config-4',
  },
  {
    name: 'config: the same value is delivered twice after skipped changes',
    file: 'src/config/live-value.ts',
    find: 'if (!last || !isSame(last, valid)) yield valid.value;',
    replace: 'yield valid.value;',
    test: 'config-9',
  },
  {
    name: 'config: an unchanged value is reported again after a re-read',
    file: 'src/config/live-value.ts',
    find: 'if (this.#watcher.lastState && this.#watcher.modRevisionOf(this.key) === (kv?.modRevision ?? 0n)) return;',
    replace: '',
    test: 'config-7',
  },
  {
    name: 'config: an invalid value is replaced by the fallback instead of the last valid value',
    file: 'src/config/live-value.ts',
    find: 'const fallback = this.#lastValid ? undefined : this.#fallback.now;',
    replace: 'const fallback = this.#fallback.now;',
    test: 'config-1',
  },
  {
    name: 'config: readers are not notified of a rejected read',
    file: 'src/config/config-watcher.ts',
    find: 'for (const each of [...broadcasts, this.#states]) each.fail(error);',
    replace: 'this.#states.fail(error);',
    test: 'config-10',
  },
  {
    name: 'config: set overwrites a revision that the caller has not seen',
    file: 'src/config/writer.ts',
    find: "const guard = expected === undefined ? [] : [compare.modRevision(key, '=', expected)];",
    replace:
      "const guard = expected === undefined ? [] : [compare.modRevision(key, '<', expected + 1_000_000n)];",
    test: 'config-2',
  },
  {
    name: 'config: update overwrites a concurrent write',
    file: 'src/config/writer.ts',
    find: "const guard = [compare.modRevision(key, '=', kv?.modRevision ?? 0n)];",
    replace: "const guard = [compare.modRevision(key, '<', (kv?.modRevision ?? 0n) + 1_000_000n)];",
    test: 'config-3',
    simulation: { workload: 'config', size: 'micro', seed: 30, rule: 'I3' },
  },
  {
    name: 'config: a value from a replaced cluster is treated as already seen',
    file: 'src/config/config-watcher.ts',
    find: 'state.readAt !== undefined && this.#generation !== store.generation',
    replace: 'this.#lastState && state.revision < this.#lastState.revision',
    test: 'store-37',
  },
];
