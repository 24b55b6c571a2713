import type { BarrierRound } from '../barrier/cyclic-barrier.js';
import type { BarrierEntry } from '../barrier/double-barrier.js';
import type { NameOrPath } from '../base/keys.js';
import type { WaitQueueKind } from '../core/wait-queue/kinds.js';
import type { JobEvent, QueueChange } from '../queue/read/job-events.js';
import type { MemberList } from '../shared-state/membership/member-list.js';
import type { WithHeader } from '../store/model/results.js';
import type { CustomTransportOptions } from './conclave.js';
import type { FirstResponseOptions } from './first-response.js';

/** Deprecated aliases, kept for backward compatibility. */

/** @deprecated Use `MemberList`. */
export type Roll<Value = string> = MemberList<Value>;

/** @deprecated Use `BarrierRound`. */
export type Trip = BarrierRound;

/** @deprecated Use `BarrierEntry`. */
export type Pass = BarrierEntry;

/** @deprecated Use `JobEvent`. */
export type JobHappening = JobEvent;

/** @deprecated Use `QueueChange`. */
export type QueueHappening = QueueChange;

/** @deprecated Use `WaitQueueKind`. */
export type LineKind = WaitQueueKind;

/** @deprecated Use `WithHeader`. */
export type Answer<T> = WithHeader<T>;

/** @deprecated Use `CustomTransportOptions`. */
export type FoundationOptions = CustomTransportOptions;

/** @deprecated Use `FirstResponseOptions`. */
export type FirstAnswerOptions = FirstResponseOptions;

/** @deprecated Use `NameOrPath`. */
export type Place = NameOrPath;
