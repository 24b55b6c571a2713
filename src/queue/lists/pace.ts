/** The least time that a worker gets to claim an offer, and that a dispatcher gets to take a turn. */
const minPatienceMs = 250;
const maxPatienceMs = 8_000;
const minPromptMs = 10;
/** A claim follows its offer within two round trips, if the worker has a request in flight. */
const roundTripsOfPatience = 4;
/** Handlers count as short once their mean duration is under `below`, and until it reaches `until`. */
const fastMs = { below: 80, until: 100 };

/** Measures how fast a worker is, in steps so coarse that it rarely has to announce a change. */
export class Pace {
  isFast = false;
  /** The jobs that the worker can hold. Of many jobs that start together, the first to finish are the shortest. */
  capacity = 1;
  #roundTrips: readonly number[] = [];
  #meanMs = fastMs.until;

  /** The shortest of the latest round trips, because an outage or a blocked event loop does not show the distance. */
  get roundTripMs(): number {
    return this.#roundTrips.length > 0 ? Math.min(...this.#roundTrips) : 0;
  }

  get patienceMs(): number {
    const doublings = Math.ceil(Math.log2((roundTripsOfPatience * this.roundTripMs) / minPatienceMs));
    return Math.min(maxPatienceMs, minPatienceMs * 2 ** Math.max(0, doublings));
  }

  /** The time within which a dispatcher at the same distance responds, unless it is blocked. */
  get promptMs(): number {
    return Math.max(minPromptMs, (roundTripsOfPatience - 1) * this.roundTripMs);
  }

  recordRoundTrip(ms: number): void {
    this.#roundTrips = [ms, ...this.#roundTrips.slice(0, 3)];
  }

  /** Records how long a job was held before it got its verdict. */
  recordJob(ms: number): void {
    this.#meanMs += (Math.min(ms, 2 * fastMs.until) - this.#meanMs) / Math.max(8, 2 * this.capacity);
    this.isFast = this.#meanMs < (this.isFast ? fastMs.until : fastMs.below);
  }

  /** Records that an offer was taken back because the worker did not claim it in time. */
  recordStall(): void {
    this.#meanMs = fastMs.until;
    this.isFast = false;
  }
}
