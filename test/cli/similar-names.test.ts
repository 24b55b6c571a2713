import { expect, it } from 'vitest';
import type { CheckContext } from '../../src/cli/commands/doctor/finding.js';
import { checkNames } from '../../src/cli/commands/doctor/names.js';
import { lookAlikes, lookAlikesOf } from '../../src/cli/hints/similar-names.js';
import { World } from '../../src/testing/index.js';
import { mentioning } from '../support/mentioning.js';

const [composed, decomposed] = ['caf\u00e9', 'cafe\u0301'];
const told = expect.stringMatching(mentioning('caf\\u00e9', 'cafe\\u0301')) as string;

it('names that look alike are pointed out as they are spelled', () => {
  expect(lookAlikes([composed, 'cafe', decomposed, composed])).toEqual([told]);
  expect(lookAlikes([composed, composed, 'cafe'])).toEqual([]);
});

it('they are two locks, and whoever looks at one is told of the other', async () => {
  await using world = await World.open();
  const client = await world.client();
  await client.mutex(decomposed).acquire();

  expect(await lookAlikesOf(client, composed)).toEqual([told]);
  expect(await lookAlikesOf(client, decomposed)).toEqual([]);
  expect(await lookAlikesOf(client, 'cafe')).toEqual([]);
  expect(await checkNames({ conclave: client } as unknown as CheckContext)).toMatchObject([
    { verdict: 'ok' },
  ]);

  await client.mutex(composed).acquire({ timeoutMs: 0 });
  expect(await checkNames({ conclave: client } as unknown as CheckContext)).toMatchObject([
    { verdict: 'warning', text: told },
  ]);
});
