import { expect, it } from 'vitest';
import { commands, findCommand } from '../../../src/cli/commands.js';
import { usageErrorOf } from '../usage-error.js';

/** The global flags of etcdctl 3.4 to 3.7 that conclave lacks, and the option to suggest, if any. */
const globalFlags = {
  '--auth-jwt-token': undefined,
  '--cacert': '--ca',
  '--command-timeout': undefined,
  '--debug': undefined,
  '--dial-timeout': undefined,
  '-d': '--endpoints',
  '--discovery-srv': '--endpoints',
  '--discovery-srv-name': '--endpoints',
  '--hex': '--json',
  '--insecure-discovery': undefined,
  '--insecure-skip-tls-verify': '--ca',
  '--insecure-transport': '--endpoints',
  '--keepalive-time': undefined,
  '--keepalive-timeout': undefined,
  '--max-recv-bytes': undefined,
  '--max-request-bytes': undefined,
  '--user': '--username',
  '-w': '--json',
  '--write-out': '--json',
};

function messageFor(line: string): Promise<string> {
  const { command, args } = findCommand(line.split(' '));
  return usageErrorOf(command!, args);
}

function suggestionIn(message: string): string | undefined {
  expect(message).toContain('Unknown option');
  return /Did you mean ([\w-]+)/.exec(message)?.[1];
}

it.each(Object.entries(globalFlags))('every command suggests for %s: %s', async (flag, option) => {
  for (const { name } of commands)
    expect([name, suggestionIn(await messageFor(`${name} ${flag} x`))]).toEqual([name, option]);
});

it.each([
  ['kv get k --consistency=s', undefined],
  ['kv get k --max-create-rev=1', undefined],
  ['kv get k --max-mod-rev=1', undefined],
  ['kv get k --min-create-rev=1', undefined],
  ['kv get k --min-mod-rev=1', undefined],
  ['kv get k --order=DESCEND', '--sort'],
  ['kv get k --print-value-only', undefined],
  ['kv get k --sort-by=KEY', '--sort'],
  ['kv get k --stream', undefined],
  ['kv put k v --ignore-lease', undefined],
  ['kv put k v --ignore-value', undefined],
  ['kv del k --range', '--end'],
  ['kv watch k --progress-notify', undefined],
  ['kv watch k --interactive', undefined],
  ['kv txn -i', undefined],
  ['elect e --listen', '--observe'],
  ['elect e -l', '--observe'],
  ['ls -wjson', '--json'],
  ['queue jobs q --order=DESCEND', undefined],
])('conclave %s suggests %s', async (line, option) => {
  expect(suggestionIn(await messageFor(line))).toBe(option);
});

it.each([
  'kv get k --user root:secret',
  'kv get k --user=root:secret',
  'kv --user root:secret get k',
  'kv --password secret get k',
])('conclave %s explains where the password goes, and does not print it', async (line) => {
  const message = await messageFor(line);
  expect(message).toContain('CONCLAVE_PASSWORD');
  expect(message).not.toContain('secret');
});

it.each(['kv --cacert ca.crt get k', 'kv --hex get k'])('conclave %s finds its command', (line) => {
  expect(findCommand(line.split(' ')).command?.name).toBe('kv get');
});
