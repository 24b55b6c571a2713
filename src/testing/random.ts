/**
 * A seeded pseudorandom number generator: sfc32 ("small fast counter" by Chris Doty-Humphrey, from
 * PractRand), seeded through splitmix32.
 *
 * It is not cryptographically secure.
 */
export class Random {
  readonly #seed: number;
  #a: number;
  #b: number;
  #c: number;
  #counter = 1;

  /** @param seed any integer. Only the low 32 bits are used */
  constructor(seed: number) {
    this.#seed = seed | 0;
    const next = splitmix32(this.#seed);
    this.#a = next();
    this.#b = next();
    this.#c = next();
    for (let i = 0; i < 12; i++) this.uint32(); // mix the state before first use, as the reference implementation does
  }

  /** Returns an independent generator for `index`. Drawing from one generator does not affect the others. */
  split(index: number): Random {
    return new Random(Math.imul(this.#seed ^ 0x9e3779b9, 0x85ebca6b) ^ Math.imul(index + 1, 0xc2b2ae35));
  }

  uint32(): number {
    const sum = (this.#a + this.#b + this.#counter) | 0;
    this.#counter = (this.#counter + 1) | 0;
    this.#a = this.#b ^ (this.#b >>> 9);
    this.#b = (this.#c + (this.#c << 3)) | 0;
    this.#c = (((this.#c << 21) | (this.#c >>> 11)) + sum) | 0;
    return sum >>> 0;
  }

  /** Returns a uniformly distributed number in [0, 1). */
  next(): number {
    return this.uint32() / 2 ** 32;
  }

  /** Returns a uniformly distributed number in [low, high). */
  between(low: number, high: number): number {
    return low + this.next() * (high - low);
  }
}

/** A 32-bit version of Sebastiano Vigna's splitmix. It maps similar seeds to dissimilar states. */
function splitmix32(seed: number): () => number {
  let state = seed;
  return () => {
    state = (state + 0x9e3779b9) | 0;
    let mixed = state ^ (state >>> 16);
    mixed = Math.imul(mixed, 0x21f0aaad);
    mixed ^= mixed >>> 15;
    mixed = Math.imul(mixed, 0x735a2d97);
    return mixed ^ (mixed >>> 15);
  };
}
