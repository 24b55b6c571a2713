interface Ticket {
  readonly key: string;
  readonly create: bigint;
  readonly mode: 'read' | 'write';
  readonly permits: number;
}

interface Line {
  /** Oldest first. */
  readonly tickets: readonly Ticket[];
  /** The limit of a semaphore. */
  readonly limit: number | undefined;
}

/**
 * The rules once more, as a reader of the documentation would write them down, and not one line of the library's.
 */
export interface ModelRule {
  /** May this ticket of the line pass? */
  readonly mayPass: (line: Line, mine: Ticket) => boolean;
  /** May all of these hold at once, if the last of them was let pass under this limit? */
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

/** The order of a line. */
function isBefore(a: Ticket, b: Ticket): boolean {
  return a.create < b.create || (a.create === b.create && a.key < b.key);
}
