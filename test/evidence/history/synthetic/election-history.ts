import type { Facts } from '../record.js';
import { type SyntheticHistory, HistoryBuilder } from './history-builder.js';

export interface ElectionHistoryOptions {
  readonly seed: number;
  readonly rounds: number;
  /**
   * The fraction of calls whose outcome is unknown.
   *
   * @default 0
   */
  readonly unknown?: number;
  /**
   * The fraction of terms that end because the leader's lease expires.
   *
   * @default 0
   */
  readonly losses?: number;
}

/**
 * Generates a history of the election `it`, with three candidates and two observers that miss some changes.
 */
export function electionHistory({
  seed,
  unknown = 0,
  losses = 0,
  ...options
}: ElectionHistoryOptions): SyntheticHistory {
  const builder = new HistoryBuilder(seed);
  const { random } = builder;
  const tickets: { readonly key: string; readonly token: number; value: string; onLead: () => void }[] = [];
  let rounds = options.rounds;
  let notifiedAt = 0;
  const respond = (id: string, output: Facts): boolean => {
    const isKnown = random.next() >= unknown;
    builder.return(id, isKnown ? 'ok' : 'unknown', isKnown ? output : {});
    return isKnown;
  };
  const lastNotified = new Map<string, string>();
  /** Notifies the observers with a delay, skipping some changes and never repeating one. */
  const observe = (): void => {
    const [leader] = tickets;
    const facts = leader ? { token: leader.token, value: leader.value } : {};
    const { revision } = builder;
    const at = (notifiedAt = Math.max(notifiedAt, builder.now) + 0.01);
    for (const client of ['o1', 'o2']) {
      if (random.next() >= 0.7 || lastNotified.get(client) === JSON.stringify(facts)) continue;
      lastNotified.set(client, JSON.stringify(facts));
      const note = { kind: 'note', at, client, what: 'leader', on: 'it' } as const;
      builder.entries.push({ ...note, facts: { ...facts, revision } });
    }
  };
  const lead = (): void => tickets[0]?.onLead();
  const gone = (key: string): void => {
    const index = tickets.findIndex((each) => each.key === key);
    if (index < 0) return;
    builder.delete(key);
    tickets.splice(index, 1);
    observe();
    if (index === 0) lead();
  };

  const campaign = (client: string): void => {
    if (rounds-- <= 0) return;
    const key = `conclave/election/it/${client}-${rounds}`;
    const value = `${client} ${rounds}`;
    const call = builder.invoke(client, 'campaign', 'it', { value });
    builder.later(1, () => {
      const token = builder.put(key, { v: 1, value }, client);
      const onLead = (): void =>
        builder.later(1, () => {
          if (respond(call, { key, token })) return state(client, key, token);
          builder.later(3, () => gone(key));
          campaign(client);
        });
      tickets.push({ key, token, value, onLead });
      observe();
      if (tickets.length === 1) lead();
    });
  };

  const state = (client: string, key: string, token: number): void => {
    if (random.next() < losses) builder.later(4, () => gone(key));
    builder.later(2, () => {
      const value = `${client} again`;
      const call = builder.invoke(client, 'proclaim', 'it', { key, token, value });
      builder.later(1, () => {
        if (!builder.isLive(key)) {
          builder.return(call, 'no');
          return campaign(client);
        }
        const revision = builder.put(key, { v: 1, value }, client);
        for (const each of tickets) if (each.key === key) each.value = value;
        observe();
        builder.later(1, () => respond(call, { revision }));
        builder.later(4, () => resign(client, key, token));
      });
    });
  };

  const resign = (client: string, key: string, token: number): void => {
    const call = builder.invoke(client, 'resign', 'it', { key, token });
    builder.later(1, () => {
      const isMine = builder.isLive(key);
      gone(key);
      builder.later(1, () => {
        if (isMine) respond(call, {});
        else builder.return(call, 'no');
        campaign(client);
      });
    });
  };

  const readLeader = (): void => {
    if (rounds <= 0) return;
    const call = builder.invoke('viewer', 'leader', 'it');
    builder.later(1, () => {
      const [leader] = tickets;
      const seen = leader ? { token: leader.token, value: leader.value } : {};
      builder.later(1, () => builder.return(call, 'ok', seen));
      builder.later(3, readLeader);
    });
  };

  for (const client of ['c1', 'c2', 'c3']) builder.later(2, () => campaign(client));
  builder.later(1, readLeader);
  return builder.run();
}
