import type { LineKind } from '../line/line-kinds.js';

/** The kinds of resource that an action can refer to. */
export type TargetKind = LineKind | 'queue' | 'group' | 'gate';

/** Identifies the resource that an action changes. */
export interface Target {
  readonly namespace: string;
  readonly kind: TargetKind;
  readonly name: string;
}

/** A change that a user requests from the dashboard. Actions are accepted only if `allowChanges` is set. */
export type Action =
  /** Sends a release request to all holders. */
  | { readonly do: 'ask'; readonly thing: Target; readonly reason: string }
  /** Force-releases the ticket with exactly this key and fencing token. */
  | {
      readonly do: 'force';
      readonly thing: Target;
      readonly reason: string;
      readonly key: string;
      readonly fencingToken: string;
    }
  | { readonly do: 'pause' | 'resume'; readonly thing: Target }
  /**
   * Acts on one job: `retry` or `drop` a dead-letter job, `run` a delayed job immediately, or `cancel` an
   * unfinished job.
   */
  | { readonly do: 'retry' | 'drop' | 'run' | 'cancel'; readonly thing: Target; readonly id: string }
  /** Retries or drops all dead-letter jobs of a queue. */
  | { readonly do: 'retryAll' | 'dropAll'; readonly thing: Target }
  /** Deletes the schedule of a queue that has this name. */
  | { readonly do: 'unschedule'; readonly thing: Target; readonly schedule: string }
  /** Opens a gate. */
  | { readonly do: 'open'; readonly thing: Target };
