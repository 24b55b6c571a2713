import { expect, it } from 'vitest';
import { groupByPattern, patternOf } from '../../../../src/queue/read/sample/error-groups.js';
import { fixtureForEach, mails } from '../fixture.js';

const fixture = fixtureForEach();

function labelsOf(...errors: readonly string[]): readonly string[] {
  return groupByPattern(errors.map((error) => ({ error, pattern: patternOf(error) }))).map(
    ({ error }) => error,
  );
}

/** Dead-letters a job for each error. Its id is its index. */
async function deadLetter(...errors: readonly string[]): Promise<void> {
  await fixture.enqueue('mails', errors.length);
  for (const error of errors) await (await fixture.worker.queue('mails').receive()).fail(error);
}

it('keeps status codes apart in their usual spellings', () => {
  const spellings = [
    'responded N',
    'upstream responded with N',
    'Request failed with status code N',
    'HTTP N',
    'HTTPN',
    'HTTP/1.1 N',
    'HTTP_N',
    'status=N',
    'statusCode: N',
    '{"status":N}',
    '{"code": "N"}',
    'Error: N rejected',
    'N from upstream',
    'the API returned N.',
    'request failed: N',
    'request failed (N)',
    'GET /orders -> N',
    'expected 200, got N',
    'POST /orders N Rejected',
  ];
  for (const spelling of spellings) {
    const errors = ['401', '503', '429'].map((code) => spelling.replace('N', code));
    expect(labelsOf(...errors)).toEqual(errors);
  }
  expect(labelsOf('exit code 1', 'exit code 137')).toHaveLength(2);
});

it('labels a group with only what all of its errors have in common', () => {
  const cases = [
    ['order … not found', 'order 404 not found', 'order 17 not found'],
    ['no such user: …', 'no such user: 123', 'no such user: 5031'],
    ['gave up with … ms left', 'gave up with 500 ms left', 'gave up with 20 ms left'],
    ['HTTP 503 for …', 'HTTP 503 for a@example.org', 'HTTP 503 for b@example.org'],
    ['refused by 10.0.0.…:5432', 'refused by 10.0.0.7:5432', 'refused by 10.0.0.8:5432'],
    ['no …', 'no 1b9d6bcd-bbfd-4b2d-9b5d-ab8dfbbd4bed', 'no 40312345-11c0-43da-975e-2a8ad9ebae0b'],
    ['… is gone', '50312345-11c0 is gone', '503abcde-11c0 is gone'],
    ['row … of 7', 'row # of 7', 'row 3 of 7'],
    ['mailbox 4 is full', 'mailbox 4 is full', 'mailbox 4 is full'],
  ];
  for (const [label, ...errors] of cases) expect(labelsOf(...errors)).toEqual([label]);
});

it('shows the common label on the page and in the diagnosis of dead letters', async () => {
  await deadLetter('responded 401', 'responded 503', 'user 7 not found', 'user 8 not found');
  const { errorGroups } = await fixture.read({ view: 'queue', thing: mails });
  expect(errorGroups.map(({ count, error }) => `${count} ${error}`)).toEqual([
    '2 user … not found',
    '1 responded 503',
    '1 responded 401',
  ]);
  expect(await fixture.problems()).toEqual([
    'warning: 4 dead-letter jobs in queue mails, 2 with this error: user … not found',
  ]);
});

it('shows the common label for jobs that fail repeatedly', async () => {
  await fixture.enqueue('mails', 2, { attempts: 9 });
  for (let i = 0; i < 6; i++) {
    const job = await fixture.worker.queue('mails').receive();
    await job.retry({ error: `user ${job.id} not found`, delayMs: i < 4 ? 0 : 3_600_000 });
  }
  expect(await fixture.problems()).toEqual([expect.stringMatching(/2 jobs .* last with user … not found$/)]);
});

it.each([
  ['user 1 not found', '(user … not found)'],
  ['responded 503', '(1: responded 503)'],
])('does not ascribe the error of one dead dependency to another: %s', async (error, text) => {
  const jobs = [
    { id: '0', value: 0 },
    { id: '1', value: 1 },
    { id: 'last', value: 2, after: ['0', '1'] },
  ];
  await fixture.api.queue('mails').enqueueFlow(jobs);
  for (const each of ['user 0 not found', error])
    await (await fixture.worker.queue('mails').receive()).fail(each);
  expect(await fixture.problems()).toEqual([expect.stringContaining(`jobs 1 and 0 ${text}`)]);
});
