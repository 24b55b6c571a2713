interface Entry<T> {
  readonly value: T;
  users: number;
}

/**
 * State that all objects of one name share, such as a batch of pending calls. Applications often create an
 * object for each call, and may use any number of names, so an entry exists only while it is in use.
 */
export class Registry<T> {
  readonly #entries = new Map<string, Entry<T>>();

  /** The number of names that are in use. */
  get size(): number {
    return this.#entries.size;
  }

  /**
   * Calls `work` synchronously with the state of `name`, and keeps that state until `work` settles.
   *
   * @param create called if the name is not in use
   */
  async use<R>(name: string, create: () => T, work: (value: T) => Promise<R>): Promise<R> {
    const entry = this.#entries.get(name) ?? { value: create(), users: 0 };
    if (entry.users++ === 0) this.#entries.set(name, entry);
    try {
      return await work(entry.value);
    } finally {
      if (--entry.users === 0) this.#entries.delete(name);
    }
  }
}
