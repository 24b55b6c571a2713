import { countWhile } from './collections.js';

/** Short enough that inserting into a page costs less than finding it. */
const maxPageLength = 256;

/** A sorted collection whose changes stay cheap at any size. No two of its items may compare as equal. */
export class SortedList<T> {
  size = 0;
  readonly #compare: (a: T, b: T) => number;
  /** No page is empty. */
  readonly #pages: T[][] = [];

  constructor(compare: (a: T, b: T) => number) {
    this.#compare = compare;
  }

  add(item: T): void {
    const isBefore = (each: T): boolean => this.#compare(each, item) < 0;
    const index = Math.min(this.#pageOf(isBefore), this.#pages.length - 1);
    const page = this.#pages[index];
    this.size++;
    if (!page) {
      this.#pages.push([item]);
      return;
    }
    page.splice(countWhile(page, isBefore), 0, item);
    if (page.length > maxPageLength) this.#pages.splice(index + 1, 0, page.splice(maxPageLength / 2));
  }

  /** Removes this very item, if the list has it. */
  delete(item: T): void {
    const isBefore = (each: T): boolean => this.#compare(each, item) < 0;
    const index = this.#pageOf(isBefore);
    const page = this.#pages[index] ?? [];
    const offset = countWhile(page, isBefore);
    if (page[offset] !== item) return;
    this.size--;
    if (page.length > 1) page.splice(offset, 1);
    else this.#pages.splice(index, 1);
  }

  /** Counts the items that pass `test`. They must precede all items that fail it. */
  countWhile(test: (item: T) => boolean): number {
    const index = this.#pageOf(test);
    const before = this.#pages.slice(0, index).reduce((sum, page) => sum + page.length, 0);
    return before + countWhile(this.#pages[index] ?? [], test);
  }

  /** Iterates in order, after skipping the leading items that pass `skip`. The list must not change meanwhile. */
  *values(skip: (item: T) => boolean = () => false): Generator<T, undefined, undefined> {
    const start = this.#pageOf(skip);
    for (let index = start; index < this.#pages.length; index++) {
      const page = this.#pages[index] ?? [];
      for (let offset = index === start ? countWhile(page, skip) : 0; offset < page.length; offset++)
        yield page[offset] as T;
    }
  }

  /** Returns the index of the first page that has an item that fails `test`. */
  #pageOf(test: (item: T) => boolean): number {
    return countWhile(this.#pages, (page) => test(page.at(-1) as T));
  }
}
