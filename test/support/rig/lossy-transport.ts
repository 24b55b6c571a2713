import type { TxnOp } from '../../../src/store/model/operations.js';
import type { Random } from '../../../src/testing/random.js';
import {
  type Calls,
  type Method,
  type Transport,
  TransportError,
  type UnaryOptions,
} from '../../../src/store/transport.js';
import { RecordingTransport } from './recording-transport.js';

/** Specifies which responses to drop, and how often. */
export interface Loss {
  readonly random: Random;
  /** The fraction of responses to drop, from 0 to 1. */
  readonly share: number;
  /** Classifies a transaction. Returns undefined if its response must not be dropped. */
  readonly kindOf: (request: TxnOp) => string | undefined;
}

/** Drops the responses to some transactions. They take effect, but the caller gets a connection error. */
export class LossyTransport extends RecordingTransport {
  readonly #loss: Loss;
  /** The number of dropped responses, by kind of transaction. */
  readonly lost: Record<string, number> = {};

  constructor(inner: Transport, loss: Loss) {
    super(inner);
    this.#loss = loss;
  }

  override async unary<M extends Method>(
    endpoint: string,
    method: M,
    request: Calls[M]['request'],
    options: UnaryOptions,
  ): Promise<Calls[M]['response']> {
    const { random, share, kindOf } = this.#loss;
    const response = await super.unary(endpoint, method, request, options);
    const kind = method === 'txn' ? kindOf(request as TxnOp) : undefined;
    if (kind === undefined || random.next() >= share) return response;
    this.lost[kind] = (this.lost[kind] ?? 0) + 1;
    throw new TransportError('unavailable', 'the response was lost');
  }
}
