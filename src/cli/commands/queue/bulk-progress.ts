import { counted } from '../../../base/format.js';
import { type BulkCounts, bulkControl } from '../../../queue/read/index.js';
import type { Context } from '../../command.js';
import { StatusLine } from '../../io/status-line.js';

/** Shows the running count of a bulk change on a terminal. @param change adds `progress` to its options */
export async function withProgress(
  { isJson }: Context,
  verb: string,
  change: (progress: object) => Promise<number>,
): Promise<number> {
  using status = new StatusLine();
  const onCounts = ({ jobs }: BulkCounts): void => status.show(`${verb} ${counted(jobs, 'job')}`);
  return await change(isJson ? {} : { [bulkControl]: { onCounts } });
}
