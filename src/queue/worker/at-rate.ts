import { checkRate, type Rate, TokenSupply } from '../../hold/token-supply.js';
import { withWait } from '../../hold/with-wait.js';
import type { QueueContext } from '../model/context.js';
import type { Receive } from './work.js';

/**
 * Has each job wait for a token before its handler begins. It is with its worker by then: if that has to stop, it is given back. If
 * the job is cancelled or lost meanwhile, the next one has its turn.
 *
 * @throws TypeError, RangeError for a bad rate
 */
export function atRate<T>({ connection, layout }: QueueContext, rate: Rate, receive: Receive<T>): Receive<T> {
  const title = `${layout.title}: rate`;
  const tokens = new TokenSupply(connection, checkRate(rate, title), { prefix: layout.rate, title });
  return async (options, onRefused) => {
    while (true) {
      const delivery = await receive(options, onRefused);
      try {
        await withWait(connection, options, title, (wait) => {
          wait.abortOn(delivery.signal);
          return tokens.take(1, wait);
        });
        return delivery;
      } catch (error) {
        await delivery[Symbol.asyncDispose]();
        if (options.signal.aborted || !delivery.signal.aborted) throw error;
      }
    }
  };
}
