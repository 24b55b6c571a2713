import { inEuros } from './payments.js';

/** Collects and prints events in the order of their arrival, and lets the demo wait for an event. */
export class Timeline {
  #startedAt = performance.now();
  #sections = 0;
  #waiters = [];
  #events = [];
  #cents = 0;
  /** Ledger writes that succeeded. */
  recorded = [];
  /** Ledger writes that were rejected by fencing. */
  rejected = [];
  /** Leader changes as seen by the observer. `leader` is undefined while there is no leader. */
  leaders = [];
  /** One event per sent receipt, including retries. */
  sent = [];
  /** One event per worker that passed the barrier. */
  passedBarrier = [];

  add(actor, details) {
    const event = { actor, ...details };
    this.#events.push(event);
    const text = this.#track(event);
    if (text) this.print(actor, text, event.token);
    this.#waiters = this.#waiters.filter(({ matches, resolve }) => {
      if (!matches(event)) return true;
      resolve(event);
      return false;
    });
  }

  /** Resolves with the first matching event, past or future. */
  async until(matches) {
    const past = this.#events.find(matches);
    if (past) return past;
    return new Promise((resolve) => this.#waiters.push({ matches, resolve }));
  }

  /** Prints a numbered heading, its explanation and the column headings. */
  section(title, ...explanation) {
    console.log(`\n${++this.#sections}. ${title}`);
    for (const line of explanation) console.log(`   ${line}`);
    console.log();
    printRow('TIME', 'ACTOR', 'TOKEN', 'EVENT');
  }

  print(actor, text, token = '') {
    const seconds = ((performance.now() - this.#startedAt) / 1_000).toFixed(2);
    printRow(`${seconds}s`, actor, String(token), text);
  }

  /** Adds the event to the list for its type. @returns the text to print, if any */
  #track(event) {
    switch (event.type) {
      case 'recorded':
        this.recorded.push(event);
        this.#cents += event.cents;
        return `recorded ${event.id}: ${inEuros(event.cents).padStart(10)}, total ${inEuros(this.#cents).padStart(12)}`;
      case 'rejected':
        this.rejected.push(event);
        return `stale write of ${event.id} REJECTED: this token no longer holds the lock`;
      case 'leaderChanged': {
        const previous = this.leaders.at(-1)?.leader;
        this.leaders.push(event);
        return describeLeaderChange(previous, event.leader);
      }
      case 'campaigning':
        return 'noticed that there is no leader, and started to campaign';
      case 'subtotal':
        return `wrote a subtotal as leader: ${event.subtotalCount} payments, ${inEuros(event.cents)}`;
      case 'passedBarrier':
        this.passedBarrier.push(event);
        return `passed the barrier (arrival ${event.index + 1} of ${event.parties})`;
      case 'sent':
        this.sent.push(event);
        return this.sent.length % 25 === 0 ? `sent a receipt (${this.sent.length} so far)` : undefined;
      case 'error':
        return `error: ${event.message}`;
      default:
        return undefined;
    }
  }
}

function describeLeaderChange(previous, leader) {
  if (!leader) return previous ? `NO LEADER: ${previous} is gone, and there was no standby` : 'no leader yet';
  return previous
    ? `${leader} was on standby, and replaced ${previous} as leader`
    : `${leader} is the leader`;
}

function printRow(time, actor, token, text) {
  console.log(`${time.padStart(9)}  ${actor.padEnd(8)}  ${token.padStart(5)}  ${text}`);
}
