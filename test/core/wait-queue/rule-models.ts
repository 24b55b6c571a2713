interface Ticket {
  readonly key: string;
  readonly create: bigint;
  readonly mode: 'read' | 'write';
  readonly permits: number;
}

interface WaitQueue {
  /** The tickets, oldest first. */
  readonly tickets: readonly Ticket[];
  /** The limit of a semaphore. */
  readonly limit: number | undefined;
}

/**
 * An independent model of a wait queue rule, written from the documentation. It shares no code with the
 * library.
 */
export interface ModelRule {
  /** Returns whether this ticket is admitted. */
  readonly mayPass: (waitQueue: WaitQueue, mine: Ticket) => boolean;
  /**
   * Returns whether these tickets may all hold concurrently, given the limit under which the last one was
   * admitted.
   */
  readonly mayHoldTogether: (holders: readonly Ticket[], limit: number | undefined) => boolean;
}

export const oneAtATime: ModelRule = {
  mayPass: ({ tickets }, mine) => tickets[0]?.key === mine.key,
  mayHoldTogether: (holders) => holders.length <= 1,
};

export const readersTogether: ModelRule = {
  mayPass: ({ tickets }, mine) => {
    if (tickets[0]?.key === mine.key) return true;
    const firstWriter = tickets.find(({ mode }) => mode === 'write');
    return mine.mode === 'read' && (!firstWriter || isBefore(mine, firstWriter));
  },
  mayHoldTogether: (holders) => holders.length <= 1 || holders.every(({ mode }) => mode === 'read'),
};

export const asManyAsFit: ModelRule = {
  mayPass: ({ tickets, limit = 0 }, mine) => {
    const upToMine = tickets.filter((each) => each.key === mine.key || isBefore(each, mine));
    return sumOf(upToMine) <= limit;
  },
  mayHoldTogether: (holders, limit = 0) => sumOf(holders) <= limit,
};

function sumOf(tickets: readonly Ticket[]): number {
  return tickets.reduce((sum, { permits }) => sum + permits, 0);
}

/** Defines the order of a wait queue. */
function isBefore(a: Ticket, b: Ticket): boolean {
  return a.create < b.create || (a.create === b.create && a.key < b.key);
}
