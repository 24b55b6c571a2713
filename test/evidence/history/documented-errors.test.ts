import { expect, it } from 'vitest';
import { DocumentedErrors } from './documented-errors.js';
import type { Operation } from './record.js';

const docs = new DocumentedErrors([
  `
export class Base<T> {
  /**
   * Never rejects with ConflictError.
   *
   * @throws WaitTimeoutError if it takes too long;
   *   SessionLostError
   */
  async take(): Promise<T> {
    return this.#take();
  }
}

export class Derived extends Base<string> {
  /** @throws UnavailableError, and otherwise the same errors as \`take\` */
  tryTake(
    count: number,
  ): Promise<boolean> {
    return this.#tryTake(count);
  }

  isEmpty(): boolean {
    return true;
  }

  /** @internal */
  async drain(): Promise<void> {
    await this.#drain();
  }
}`,
]);

function isAccepted(call: string, error: string, input = {}): boolean {
  return docs.check([{ call, error, input } as Operation]).length === 0;
}

it('finds the public asynchronous methods, and the class that declares each', () => {
  expect(docs.methodsOf('Derived')).toEqual(['Derived.tryTake']);
  expect(docs.resolve('Derived', 'take')).toBe('Base.take');
});

it('reads the errors of the tags only, and follows references to other methods', () => {
  expect(docs.codesOf('Derived.tryTake')).toEqual(['UNAVAILABLE', 'WAIT_TIMEOUT', 'SESSION_LOST']);
});

it('accepts listed and common errors, and an abort reason only from a call with a signal', () => {
  expect(isAccepted('Base.take', 'SESSION_LOST')).toBe(true);
  expect(isAccepted('Base.take', 'CLOSED')).toBe(true);
  expect(isAccepted('Base.take', 'UNAVAILABLE')).toBe(false);
  expect(isAccepted('Base.take', 'Error', { hasSignal: true })).toBe(true);
  expect(isAccepted('Base.take', 'Error')).toBe(false);
});
