import type { Conclave, MemberStatus } from '../../../index.js';

/**
 * The severity of a finding.
 *
 * - `ok`: the check passed
 * - `note`: the check was skipped, or the finding is informational
 * - `warning`: the setup works, but may not survive a failure
 * - `problem`: the setup does not work, or will stop working
 */
export type CheckStatus = 'ok' | 'note' | 'warning' | 'problem';

/** One result of a check, printed as one line. */
export interface CheckResult {
  readonly check: string;
  readonly verdict: CheckStatus;
  /** What the check found, and its consequences. */
  readonly text: string;
  /** The recommended action. */
  readonly advice?: string;
}

/** A member that responded, and the configured endpoint at which it was reached. */
export interface ReachableMember {
  readonly endpoint: string;
  readonly status: MemberStatus;
}

/** The inputs that all checks share. */
export interface CheckContext {
  readonly conclave: Conclave;
  readonly reachable: readonly ReachableMember[];
  /** Whether the client authenticates with a user name and password. */
  readonly hasLogin: boolean;
  /** The session TTL that applications will use with this cluster. */
  readonly sessionTtlMs: number;
}

export function ok(check: string, text: string): CheckResult {
  return { check, verdict: 'ok', text };
}

export function note(check: string, text: string): CheckResult {
  return { check, verdict: 'note', text };
}

export function warning(check: string, text: string, advice: string): CheckResult {
  return { check, verdict: 'warning', text, advice };
}

export function problem(check: string, text: string, advice: string): CheckResult {
  return { check, verdict: 'problem', text, advice };
}

/** The result of a check that needs the status of a member, if etcd denied it. */
export function withoutStatus(check: string): CheckResult {
  return note(check, 'skipped: this etcd release reports its status only to root');
}
