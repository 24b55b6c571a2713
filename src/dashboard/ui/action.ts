import type { WaitQueueKind } from '../../core/wait-queue/kinds.js';

/** The kinds of resource that an action can refer to. */
export type UiTargetKind = WaitQueueKind | 'queue' | 'group' | 'gate';

/** Identifies the resource that an action changes. */
export interface UiTarget {
  readonly namespace: string;
  readonly kind: UiTargetKind;
  readonly name: string;
}

/**
 * A change that a user requests from the dashboard. Actions are accepted only if `allowChanges` is set. An action on a
 * queue has a `revision` if its scope is `'all'`, and otherwise a `version`.
 */
export type UiAction =
  /** Sends a release request to the holders with exactly these fencing tokens. */
  | {
      readonly do: 'ask';
      readonly thing: UiTarget;
      readonly reason: string;
      readonly fencingTokens: readonly string[];
    }
  /** Force-releases the ticket with exactly this key and fencing token. */
  | {
      readonly do: 'force';
      readonly thing: UiTarget;
      readonly reason: string;
      readonly key: string;
      readonly fencingToken: string;
    }
  /** Acts on a queue or, with `group`, on one of its job groups. */
  | {
      readonly do: 'pause' | 'resume';
      readonly thing: UiTarget;
      readonly group?: string;
      /** Identifies the pause that the page showed, or its absence. If that has changed, the action is rejected. */
      readonly version?: string;
    }
  /**
   * Acts on one job: `retry` or `drop` a dead-letter job, `run` a delayed job immediately, or `cancel` an
   * unfinished job.
   */
  | {
      readonly do: 'retry' | 'drop' | 'run' | 'cancel';
      readonly thing: UiTarget;
      readonly id: string;
      /**
       * Identifies the job or schedule as the page showed it. If it has changed, the action is rejected. With the
       * version of a pending next run, `cancel` deletes only that run.
       */
      readonly version?: string;
      /**
       * Set if the action is not about one job. With `'all'`, `retry` and `drop` act on all dead-letter jobs
       * of the queue, and `id` is `'*'`. With `'schedule'`, `cancel` deletes the schedule whose name is `id`.
       * A `beforeChange` that rejects a verb therefore also rejects these actions. One that decides by `id`
       * must check this field.
       */
      readonly scope?: 'all' | 'schedule';
      /** Makes `drop` with the scope `'all'` call `clearFinished`, instead of dropping the dead letters. */
      readonly state?: 'finished';
      /**
       * Restricts an action with the scope `'all'` to one job group. `cancel` with that scope requires it, and
       * deletes all waiting jobs of the group.
       */
      readonly group?: string;
      /** Limits an action with the scope `'all'` to the jobs that its dialog counted, at this etcd revision. */
      readonly revision?: string;
    }
  /** Opens a gate that was closed at exactly this etcd revision. A gate that was closed again stays closed. */
  | { readonly do: 'open'; readonly thing: UiTarget; readonly revision: string };

/** @internal An action with the scope `'all'`. */
export type BulkAction = Extract<UiAction, { readonly id: string }> & { readonly scope: 'all' };

/** @internal What a bulk action applies to at `revision`. For finished jobs, `jobs` counts the retained outcomes. */
export interface BulkScope {
  readonly revision: string;
  readonly jobs: number;
  readonly records: number;
}

/** @internal One line of the response to an action. Only the last line is not `progress`. */
export type ActionReport =
  | { readonly progress: number }
  | { readonly text: string }
  | { readonly error: string };

/** @internal */
export function isBulk(action: UiAction): action is BulkAction {
  return 'scope' in action && action.scope === 'all';
}
