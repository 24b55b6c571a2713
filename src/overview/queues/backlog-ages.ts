import { hex16 } from '../../queue/model/lane.js';

/** Looks are kept this part of the backlog's age apart: so an age is that much too low at most, and a year takes some hundred. */
const precision = 1 / 32;

/** Nothing records when a delayed job became ready, but its place is a revision: this remembers when revisions were seen. */
export class BacklogAges {
  #looks: { readonly place: string; readonly at: number }[] = [];

  /**
   * @param front the place of the oldest ready job at this revision, if there is one
   * @returns the time of the first look since that job came
   */
  see(front: string | undefined, revision: bigint, now: number): number {
    const current = hex16(revision); // lower than earlier ones after a restore
    this.#looks = this.#looks.filter(({ place }) => front !== undefined && place > front && place <= current);
    const since = this.#looks[0]?.at ?? now;
    const latest = this.#looks.at(-1)?.at ?? -Infinity;
    if (now - latest > (now - since) * precision) this.#looks.push({ place: current, at: now });
    return since;
  }
}
