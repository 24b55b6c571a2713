import type { LockKind } from '../lock-kinds.js';
import type { Facts } from '../record.js';
import { type SyntheticHistory, HistoryBuilder } from './history-builder.js';

export interface LockHistoryOptions {
  readonly seed: number;
  readonly kind: LockKind;
  /** The prefix of the tickets, such as `conclave/lock/m/`. */
  readonly ticketPrefix: string;
  /** @default 8 */
  readonly clients?: number;
  /** The total number of acquires. */
  readonly rounds: number;
  /**
   * The fraction of calls whose outcome is unknown.
   *
   * @default 0
   */
  readonly unknown?: number;
  /**
   * The fraction of holds that end because their lease expires.
   *
   * @default 0
   */
  readonly losses?: number;
}

interface Ticket {
  readonly key: string;
  readonly token: number;
  readonly weight: number;
  readonly granted: () => void;
  isGranted: boolean;
}

/** Generates a history in which clients acquire a correct lock, write under it, and release or lose it. */
export function lockHistory({
  clients = 8,
  unknown = 0,
  losses = 0,
  kind,
  ticketPrefix,
  seed,
  ...options
}: LockHistoryOptions): SyntheticHistory {
  const builder = new HistoryBuilder(seed);
  const { random } = builder;
  const tickets: Ticket[] = [];
  let rounds = options.rounds;
  let written = 0;
  const admit = (): void => {
    let total = 0;
    for (const ticket of tickets) {
      if ((total += ticket.weight) > kind.capacity) break;
      if (ticket.isGranted) continue;
      ticket.isGranted = true;
      builder.later(1, ticket.granted);
    }
  };
  const leave = (ticket: Ticket): void => {
    if (!builder.isLive(ticket.key)) return;
    builder.delete(ticket.key);
    tickets.splice(tickets.indexOf(ticket), 1);
    admit();
  };
  const respond = (id: string, output: Facts): boolean => {
    const isKnown = random.next() >= unknown;
    builder.return(id, isKnown ? 'ok' : 'unknown', isKnown ? output : {});
    return isKnown;
  };
  const again = (client: string): void => builder.later(3, () => round(client));

  const round = (client: string): void => {
    if (rounds-- <= 0) return;
    const demand: Facts =
      kind.name === 'semaphore'
        ? { permits: 1 + (random.uint32() % 3) }
        : { mode: random.next() < 0.7 ? 'read' : 'write' };
    const acquire = builder.invoke(client, 'acquire', 'it', demand);
    const key = `${ticketPrefix}${client}-${rounds}`;
    builder.later(1, () => {
      const token = builder.put(key, { v: 1, mode: demand['mode'], weight: demand['permits'] }, client);
      const granted = (): void => {
        if (respond(acquire, { key, token })) return hold(client, ticket);
        builder.later(5, () => leave(ticket));
        again(client);
      };
      const ticket: Ticket = { key, token, weight: kind.weightOf(demand), granted, isGranted: false };
      tickets.push(ticket);
      admit();
    });
  };

  const hold = (client: string, ticket: Ticket): void => {
    const { key, token } = ticket;
    if (random.next() < losses) builder.later(1, () => lose(client, ticket));
    builder.later(1, () => {
      const write = builder.invoke(client, 'write', 'it', { key, token, register: 'app/it' });
      builder.later(1, () => {
        if (!builder.isLive(key)) {
          builder.later(1, () => builder.return(write, 'no'));
          return again(client);
        }
        const revision = builder.put('app/it', { token, client, n: ++written });
        builder.later(1, () => {
          respond(write, { revision });
          release(client, ticket);
        });
      });
    });
  };

  const lose = (client: string, ticket: Ticket): void => {
    const { key, token } = ticket;
    if (!builder.isLive(key)) return;
    leave(ticket);
    builder.later(1, () => builder.note(client, 'lost', 'it', { key, token, reason: 'expired' }));
  };

  const release = (client: string, ticket: Ticket): void => {
    const { key, token } = ticket;
    const id = builder.invoke(client, 'release', 'it', { key, token });
    builder.later(1, () => {
      const isMine = builder.isLive(key);
      leave(ticket);
      builder.later(1, () => {
        if (isMine) respond(id, {});
        else builder.return(id, 'no');
        again(client);
      });
    });
  };

  for (let i = 0; i < clients; i++) builder.later(3, () => round(`c${i}`));
  return builder.run();
}
