import type { Line } from '../../line/line.js';
import type { Ticket } from '../../line/ticket.js';
import type { QueueContext } from '../model/context.js';
import type { Search } from '../model/search.js';

/** What the watches of one idle worker share. They call nothing once they are closed. */
export interface IdleContext extends QueueContext {
  readonly search: Search;
  readonly line: Line;
  readonly ticket: Ticket;
  /** Called when a watch has learned something. */
  readonly onChange: () => void;
  /** Called when another worker reports that the workers at the front left a job unclaimed. */
  readonly onAlert: () => void;
  /** Called when a watch cannot continue, after a compaction for example. */
  readonly onFailure: (error: unknown) => void;
}
