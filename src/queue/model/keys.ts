import { encodeName, linePrefix, placeText } from '../../base/keys.js';
import { Lane } from './lane.js';

/** The priorities of jobs, in the order in which their lanes are emptied. */
export const priorities: readonly number[] = [9, 8, 7, 6, 5, 4, 3, 2, 1, 0];

/** The latest time of a Date. A job that is due later never runs. */
const latestMs = 8.64e15;

/** The keys of a queue. `docs/reference/keys.md` describes them. */
export class QueueLayout {
  readonly name: string;
  readonly prefix: string;
  /** For messages: `queue "emails"`. */
  readonly title: string;
  /** Jobs that workers can take. */
  readonly ready: Lanes;
  /** Jobs that are running, and the claims of their workers: see `activeOf` and `claimsOf`. */
  readonly active: string;
  /** The bodies of all jobs that have not ended. */
  readonly jobs: string;
  /** Written with each transaction that puts jobs and minds `maxSize`. */
  readonly puts: string;
  readonly delayed: string;
  /** Jobs that wait for others to end. */
  readonly held: string;
  /** Which of those have ended already: see `endedFor`. */
  readonly ended: string;
  readonly dead: string;
  /** The floors of all groups. */
  readonly groups: string;
  /** The occupied slots of all groups. */
  readonly slots: string;
  readonly schedules: string;
  /** The line of the workers that wait for a job. */
  readonly workers: string;
  /** Their places in it. */
  readonly waiting: string;
  /** While this key exists, no job is taken. */
  readonly paused: string;
  /**
   * The line of the processes that can do the maintenance of the queue; the first one does. Released versions that cannot do all of it
   * stand in another one, `upkeep/`: while there are any, both do what they can.
   */
  readonly maintenance: string;
  /** The line for permits to run a job, in a queue with `maxRunning`. */
  readonly permits: string;
  /** The line for tokens, if workers name a `rate`. */
  readonly rate: string;

  /** @throws TypeError, RangeError for a bad name */
  constructor(namespace: string, name: string) {
    if (typeof name !== 'string') throw new TypeError('the queue name must be a string');
    const prefix = linePrefix(namespace, 'queue', name);
    this.prefix = prefix;
    this.name = name;
    this.title = `queue ${placeText(name)}`;
    this.ready = new Lanes(`${prefix}ready/`, `${prefix}floor/ready/`);
    this.active = `${prefix}active/`;
    this.jobs = `${prefix}job/`;
    this.puts = `${prefix}puts`;
    this.delayed = `${prefix}delayed/`;
    this.held = `${prefix}held/`;
    this.ended = `${prefix}ended/`;
    this.dead = `${prefix}dead/`;
    this.groups = `${prefix}floor/group/`;
    this.slots = `${prefix}slot/`;
    this.schedules = `${prefix}schedule/`;
    this.workers = `${prefix}workers/`;
    this.waiting = `${prefix}workers/t/`;
    this.paused = `${prefix}workers/paused`;
    this.maintenance = `${prefix}keepers/`;
    this.permits = `${prefix}permits/`;
    this.rate = `${prefix}rate/`;
  }

  job(id: string): string {
    return this.jobs + encodeName(id);
  }

  /** Exists while a job runs, and says since when and where. It has no lease, so it outlives a lost worker. */
  activeOf(id: string): string {
    return this.active + encodeName(id);
  }

  /** The worker's claim is below this prefix, under the lease of its session. A running job without a claim is an orphan. */
  claimsOf(id: string): string {
    return `${this.activeOf(id)}/`;
  }

  /** Where a job waits for others; or one more run of a job for the end of the present one. */
  heldOf(id: string): string {
    return this.held + encodeName(id);
  }

  /** Below this prefix is a key for each job that this one waits for no longer, named by its id. */
  endedFor(id: string): string {
    return `${this.ended}${encodeName(id)}/`;
  }

  deadOf(id: string): string {
    return this.dead + encodeName(id);
  }

  /** How a job has ended, kept for `keepMs`. */
  result(id: string): string {
    return `${this.prefix}result/${encodeName(id)}`;
  }

  /** Holds the key at which the job waits, once it has left the first one (`JobBody.place`). */
  placeOf(id: string): string {
    return `${this.prefix}place/${encodeName(id)}`;
  }

  /** Exists when a running job was cancelled. */
  cancelOf(id: string): string {
    return `${this.prefix}cancel/${encodeName(id)}`;
  }

  /** Says for `keepMs` that a job was cancelled while it waited. Its id is free again. */
  cancelledOf(id: string): string {
    return `${this.prefix}cancelled/${encodeName(id)}`;
  }

  delayedAt(due: number, id: string): string {
    return `${this.delayedBefore(due)}/${encodeName(id)}`;
  }

  /** The time in a key of `delayedAt`. */
  dueIn(key: string): number {
    return Number.parseInt(key.slice(this.delayed.length, this.delayed.length + 16), 16);
  }

  /** All jobs that are due before this time have smaller keys. @param due wall clock, milliseconds since 1970 */
  delayedBefore(due: number): string {
    const at = Math.min(latestMs, Math.max(0, Math.ceil(due)));
    return this.delayed + at.toString(16).padStart(16, '0');
  }

  /** The lanes in which jobs of a group wait for a slot. */
  group(group: string): Lanes {
    const name = encodeName(group);
    return new Lanes(`${this.prefix}group/${name}/`, `${this.groups}${name}/`);
  }

  /** The slots of a group: each of its jobs that is ready or runs occupies one. */
  slotsOf(group: string): string {
    return `${this.slots}${encodeName(group)}/`;
  }

  slot(group: string, index: number): string {
    return `${this.slotsOf(group)}${index}`;
  }

  schedule(name: string): string {
    return this.schedules + encodeName(name);
  }
}

/** One lane per priority. */
export class Lanes {
  readonly prefix: string;
  readonly floors: string;

  constructor(prefix: string, floors: string) {
    this.prefix = prefix;
    this.floors = floors;
  }

  lane(priority: number): Lane {
    return new Lane(this.prefix, this.floors, priority);
  }
}
