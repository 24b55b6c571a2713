import { afterEach, describe, expect, it, vi } from 'vitest';
import { parseArguments } from '../../../src/cli/args/arguments.js';
import {
  type CommonValues,
  endpointsOf,
  variables,
  withEnvironment,
} from '../../../src/cli/args/connection.js';
import { helpOf } from '../../../src/cli/args/help.js';
import { ls } from '../../../src/cli/commands/ls.js';
import { ui } from '../../../src/cli/commands/ui.js';
import { manual } from '../../project/documents.js';
import { mentioning } from '../../support/mentioning.js';
import { usageErrorOf, usageMessageOf } from '../usage-error.js';

afterEach(() => vi.unstubAllEnvs());

function settings(...args: string[]): CommonValues {
  return withEnvironment(parseArguments({ name: 'ls', operands: [], options: {} }, args).common);
}

describe('the endpoints', () => {
  it('default to the local machine', () => {
    vi.stubEnv('CONCLAVE_ENDPOINTS', undefined);
    expect(endpointsOf(settings())).toBe('127.0.0.1:2379');
  });

  it.each(['memory:', '"memory:orders"'])(
    'cannot be %s, which is invisible to other processes',
    (endpoints) => {
      expect(() => endpointsOf(settings('--endpoints', endpoints))).toThrow(mentioning('memory:'));
    },
  );
});

describe('an empty setting', () => {
  const rejected = ['endpoints', 'namespace'] as const;

  it.each(rejected)('is a usage error for the %s, whose default would select other locks', async (option) => {
    expect(await usageMessageOf(() => settings(`--${option}`, ''))).toMatch(
      mentioning(`--${option}`, 'empty'),
    );
    vi.stubEnv(variables[option], '');
    expect(await usageMessageOf(settings)).toMatch(mentioning(variables[option], 'empty'));
  });

  it('is a usage error for the token file, whose default can be a dashboard without a token', async () => {
    vi.stubEnv('CONCLAVE_UI_TOKEN_FILE', '');
    expect(await usageErrorOf(ui, [])).toMatch(mentioning('CONCLAVE_UI_TOKEN_FILE', 'empty'));
  });

  it.each(Object.entries(variables).filter(([option]) => !rejected.some((each) => each === option)))(
    'counts as unset in the variable of --%s',
    (option, variable) => {
      vi.stubEnv(variable, '');
      expect(settings()).toMatchObject({ [option]: undefined });
    },
  );
});

describe.each(Object.entries(variables))('--%s', (option, variable) => {
  it(`falls back to ${variable}`, () => {
    vi.stubEnv(variable, 'named');
    expect(settings()).toMatchObject({ [option]: 'named' });
    expect(settings(`--${option}`, 'given')).toMatchObject({ [option]: 'given' });
    vi.stubEnv(variable, undefined);
    expect(settings()).toMatchObject({ [option]: undefined });
  });

  it(`overrides an empty ${variable}`, () => {
    vi.stubEnv(variable, '');
    expect(settings(`--${option}`, 'given')).toMatchObject({ [option]: 'given' });
  });

  it('is listed with its environment variable in --help and in the manual', () => {
    expect(
      helpOf(ls)
        .split(/\n(?= {2}--)/)
        .find((entry) => entry.startsWith(`  --${option} `)),
    ).toMatch(mentioning(`--${option}`, variable));
    const page = manual().find(({ file }) => file === 'docs/reference/command-line.md');
    expect(page?.text).toContain(`| \`${variable}\` | \`--${option}\` |`);
  });
});
