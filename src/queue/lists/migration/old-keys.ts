import { toText } from '../../../base/bytes.js';
import { type KeyRange, prefix, range } from '../../../store/model/operations.js';
import type { KeyValue } from '../../../store/model/results.js';
import type { QueueLayout } from '../../model/keys.js';

/** The keys that only format 1 has, as described in `docs/reference/keys.md`. */
export class OldKeys {
  readonly ready: string;
  readonly grouped: string;
  readonly delayed: string;
  /** The records of running jobs, and their claims. */
  readonly active: string;
  /** The floors of the ready lanes, which every enqueue compares and every search reads. */
  readonly floors: string;
  readonly slots: string;
  /** The parent of `limits`, `paused` and the tickets of idle workers. */
  readonly workers: string;
  readonly limits: string;
  readonly paused: string;
  /** The candidates for maintenance: the workers, and the producers of flows and schedules. */
  readonly keepers: string;
  readonly rate: string;
  /** The wait queues that only workers join, apart from `rate`. */
  readonly waitQueues: readonly KeyRange[];
  /** What is of no use once the jobs are converted. */
  readonly obsolete: readonly KeyRange[];

  constructor({ prefix: start }: QueueLayout) {
    this.ready = `${start}ready/`;
    this.grouped = `${start}group/`;
    this.delayed = `${start}delayed/`;
    this.active = `${start}active/`;
    this.floors = `${start}floor/ready/`;
    this.slots = `${start}slot/`;
    this.workers = `${start}workers/`;
    this.limits = `${this.workers}limits`;
    this.paused = `${this.workers}paused`;
    this.keepers = `${start}keepers/`;
    this.rate = `${start}rate/`;
    this.waitQueues = ['workers/t/', 'permits/t/'].map((each) => prefix(start + each));
    this.obsolete = [
      ...['slot/', 'floor/group/', 'pin/'].map((each) => prefix(start + each)),
      range(`${this.workers}alert`, `${this.workers}alert\0`),
    ];
  }
}

/** Returns the last segment of a key, which for the record of a job is the name of its body. */
export function nameIn({ key }: KeyValue): string {
  const text = toText(key);
  return text.slice(text.lastIndexOf('/') + 1);
}
