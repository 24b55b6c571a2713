import { toText } from '../../base/bytes.js';
import { isoTime, isTime } from '../../base/runtime.js';
import { describeHolder, type Holder, isHolder } from './holder.js';

/** Describes who requested the release of a ticket or force-released it, and why. */
export interface ReleaseMessage {
  readonly by: Holder;
  readonly reason: string;
  /** The requested deadline, in milliseconds after `at`. */
  readonly deadlineMs?: number;
  /** When the message was sent, as Unix time in milliseconds on the sender's wall clock. */
  readonly at: number;
}

/**
 * The abort reason of `hold.releaseRequested`: another client has asked the holder to release. The holder
 * decides whether and when to release, and nothing happens if it ignores the request. The library never
 * throws this error.
 */
export class ReleaseRequest extends Error {
  override readonly name = 'ReleaseRequest';
  readonly by: Holder;
  readonly reason: string;
  /**
   * How soon the requester wants the release, in milliseconds after the request, or undefined if not
   * specified.
   */
  readonly deadlineMs: number | undefined;

  /** @internal */
  constructor(title: string, { by, reason, deadlineMs, at }: ReleaseMessage) {
    const when = deadlineMs === undefined ? '' : `; deadline ${isoTime(at + deadlineMs)}`;
    super(`${title}: release requested by ${describeHolder(by)}: ${reason}${when}`);
    this.by = by;
    this.reason = reason;
    this.deadlineMs = deadlineMs;
  }
}

/**
 * The `cause` of the error when a hold or a position in a wait queue is lost because another client
 * force-released the ticket.
 */
export class ForcedRelease extends Error {
  override readonly name = 'ForcedRelease';
  readonly by: Holder;
  readonly reason: string;

  /** @internal */
  constructor(title: string, { by, reason }: ReleaseMessage) {
    super(`${title} was force-released by ${describeHolder(by)}: ${reason}`);
    this.by = by;
    this.reason = reason;
  }
}

/**
 * The message format version. Library versions with the same number interoperate during a rolling deployment.
 */
const version = 1;

export function encodeMessage({ by, reason, deadlineMs, at }: ReleaseMessage): string {
  return JSON.stringify({ v: version, by, reason, deadlineMs, at });
}

/** Parses a release message. Returns undefined if the bytes are not a valid message. */
export function readMessage(bytes: Uint8Array): ReleaseMessage | undefined {
  try {
    const message: unknown = JSON.parse(toText(bytes));
    if (typeof message !== 'object' || message === null) return undefined;
    const { v, by, reason, deadlineMs, at } = message as Partial<Record<keyof ReleaseMessage | 'v', unknown>>;
    if (v !== version || !isHolder(by) || typeof reason !== 'string' || !isTime(at)) return undefined;
    return { by, reason, at, ...(isDeadline(at, deadlineMs) && { deadlineMs }) };
  } catch {
    return undefined;
  }
}

/** Checks whether `ms` is a duration that ends at a time that a `Date` can represent. */
export function isDeadline(at: number, ms: unknown): ms is number {
  return typeof ms === 'number' && ms >= 0 && isTime(at + ms);
}
