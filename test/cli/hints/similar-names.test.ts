import { expect, it } from 'vitest';
import type { CheckContext } from '../../../src/cli/commands/doctor/finding.js';
import { checkNames } from '../../../src/cli/commands/doctor/store.js';
import { lookAlikes, lookAlikesOf } from '../../../src/cli/hints/similar-names.js';
import { World } from '../../../src/testing/index.js';
import { mentioning } from '../../support/mentioning.js';

const [composed, decomposed] = ['caf\u00e9', 'cafe\u0301'];
const expected = expect.stringMatching(mentioning('caf\\u00e9', 'cafe\\u0301')) as string;

it('names that look alike are reported with their escaped code points', () => {
  expect(lookAlikes([composed, 'cafe', decomposed, composed])).toEqual([expected]);
  expect(lookAlikes([composed, composed, 'cafe'])).toEqual([]);
});

it('names that look alike are separate locks, and inspecting one reports the other', async () => {
  await using world = await World.open();
  const client = await world.client();
  await client.mutex(decomposed).acquire();

  expect(await lookAlikesOf(client, composed)).toEqual([expected]);
  expect(await lookAlikesOf(client, decomposed)).toEqual([]);
  expect(await lookAlikesOf(client, 'cafe')).toEqual([]);
  expect(await checkNames({ conclave: client } as unknown as CheckContext)).toMatchObject([
    { verdict: 'ok' },
  ]);

  await client.mutex(composed).acquire({ timeoutMs: 0 });
  expect(await checkNames({ conclave: client } as unknown as CheckContext)).toMatchObject([
    { verdict: 'warning', text: expected },
  ]);
});
