import { expect, it, vi } from 'vitest';
import { queueRecent } from '../../../../src/cli/commands/queue/finished.js';
import { queueJobs, queueShow } from '../../../../src/cli/commands/queue/jobs.js';
import { connect } from '../../../../src/index.js';
import { devServer } from '../../../../src/testing/index.js';

it('marks results that could not be stored whole', async () => {
  await using server = await devServer();
  await using client = await connect({ endpoints: [server.address] });
  const queue = client.queue('q', { keepRecent: 10 });
  const results: Record<string, unknown> = { dropped: 1n, erased: [NaN] };
  await queue.enqueueAll(Object.keys(results).map((id) => ({ id, value: 0 })));
  using _ = vi.spyOn(process, 'emitWarning').mockReturnValue();
  await queue.work(({ id }) => results[id], { untilEmpty: true, onError() {} });
  const outputOf = async (command: typeof queueJobs, ...args: readonly string[]): Promise<string> => {
    const write = vi.fn();
    using _stdout = vi.spyOn(process, 'stdout', 'get').mockReturnValue({ write } as never);
    using _stderr = vi.spyOn(process.stderr, 'write').mockReturnValue(true);
    await command.run(['q', ...args, '--endpoints', server.address]);
    return write.mock.calls.join('');
  };

  for (const table of [await outputOf(queueJobs, '--state', 'completed'), await outputOf(queueRecent)]) {
    expect(table).toMatch(/dropped .*\(not stored\)/);
    expect(table).toMatch(/erased .*\(incomplete\) \[null\]/);
  }
  expect(await outputOf(queueShow, 'dropped')).toContain('isResultIncomplete: true');
});
