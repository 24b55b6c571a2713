import { counted } from '../../../base/format.js';
import { onCount } from '../../../queue/manage/bulk-writer.js';
import type { Context } from '../../command.js';
import { StatusLine } from '../../io/status-line.js';

/** Shows the running count of a bulk change on a terminal. @param change adds `progress` to its options */
export async function withProgress(
  { isJson }: Context,
  verb: string,
  change: (progress: object) => Promise<number>,
): Promise<number> {
  using status = new StatusLine();
  const show = (count: number): void => status.show(`${verb} ${counted(count, 'job')}`);
  return await change(isJson ? {} : { [onCount]: show });
}
