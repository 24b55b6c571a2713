// End-to-end tests of what new users type in a shell. Each parser has its own tests; these check that the
// commands use the parsers.
import { rmSync } from 'node:fs';
import { delimiter } from 'node:path';
import { afterAll, afterEach, beforeEach, describe, expect, it } from 'vitest';
import { connect } from '../../src/index.js';
import { type DevServer, devServer } from '../../src/testing/index.js';
import { programFolder, run } from '../project/program.js';
import { mentioning } from '../support/mentioning.js';
import { ConclaveProgram, until } from './conclave-program.js';
import { Terminal } from './terminal.js';

const cwd = programFolder();
let server: DevServer;

beforeEach(async () => {
  server = await devServer();
});
afterEach(() => server.close());
afterAll(() => rmSync(cwd, { recursive: true }));

/**
 * Runs a shell command line.
 *
 * @returns its output, followed by `exit N`
 */
function shell(line: string): Promise<string> {
  const PATH = [cwd, process.env['PATH']].join(delimiter);
  const env = { PATH, CONCLAVE_ENDPOINTS: server.address, PORT: new URL(server.address).port };
  return run('sh', ['-c', `exec 2>&1; ${line}; echo exit $?`], { cwd, env });
}

it.each([
  ['CONCLAVE_NAMESPACE=shop conclave lock report -- conclave ls', /^mutex +report /m, 0],
  [
    'CONCLAVE_NAMESPACE=shop conclave queue push mails a; conclave queue stat mails',
    mentioning('shop', '--namespace'),
    0,
  ],
  [
    'conclave ls --endpoints "localhost:$PORT, HTTP://127.0.0.1:$PORT/"',
    mentioning('localhost', '127.0.0.1'),
    0,
  ],
  [`conclave queue push mails '{"to":"dan"}'`, /--as json/, 0],
  [`conclave config set ids '{"account": 9007199254740993}'`, mentioning(9007199254740992n), 65],
  [`conclave queue push ids --as json '{"account": 9007199254740993}'`, mentioning(9007199254740992n), 64],
  [
    'conclave lock caf\u00e9 -- conclave lock cafe\u0301 -- conclave ls',
    mentioning('caf\\u00e9', 'cafe\\u0301'),
    0,
  ],
  ['conclave lock report --ttl 1m30s --timeout "15 s" -- echo held', /^held$/m, 0],
  ['conclave lock report --ttl 15S --timeout 1d -- echo held', /^held$/m, 0],
  ['conclave config set banner "Hello"', mentioning(`'"Hello"'`), 65],
  ['conclave inspect election x', mentioning('"election"', '"x"'), 64],
])('%s', async (line, expected, status) => {
  const printed = await shell(line);
  expect(printed).toMatch(expected);
  expect(printed).toContain(`exit ${status}\n`);
});

it.each([
  ['echo a >jobs; conclave queue push ignored <jobs', true],
  ['echo a | conclave queue push ignored', true],
  ['conclave queue push ignored </dev/null', false],
  [`echo a | conclave queue push ignored ''`, false],
])('%s warns that stdin is ignored: %s', async (line, isWarned) => {
  const printed = await shell(line);
  expect(printed.includes('stdin is ignored')).toBe(isWarned);
  expect(printed).toContain('exit 0\n');
});

it.each([
  ['clear q', 'removed'],
  ['retry q --all', 'retried'],
  ['drop q --all', 'dropped'],
])('conclave queue %s shows its progress only on a terminal, and not with --json', async (line, verb) => {
  await using conclave = await connect(server.address);
  const queue = conclave.queue('q');
  const addJob = async (): Promise<void> => {
    await queue.enqueue(0);
    if (verb !== 'removed') await (await queue.receive()).fail('no');
  };
  const onTerminal = async (command: string): Promise<string> => {
    await addJob();
    await using terminal = new Terminal(command, [server.address], 80);
    await terminal.ended;
    return terminal.shown;
  };

  expect(await onTerminal(`queue ${line}`)).toBe(`\r${verb} 1 job\x1b[K\r\r\x1b[K1 ${verb}\r\n`);
  expect(await onTerminal(`queue ${line} --json`)).toMatch(/^\{.*:1\}\r\n$/);
  await addJob();
  expect(await shell(`conclave queue ${line}`)).toBe(`1 ${verb}\nexit 0\n`);
});

it('conclave inspect shows how long a lock has been held and how long its waiters have waited', async () => {
  // `heldSince` is recorded when the session reads its tickets: once per TTL, but at most every 10 s.
  await using conclave = await connect({ endpoints: server.address, sessionTtlMs: 10_000 });
  const report = conclave.mutex('report');
  await report.run(async () => {
    await using waiter = new ConclaveProgram(['lock', 'report'], { CONCLAVE_ENDPOINTS: server.address });
    const isSettled = async (): Promise<boolean> => {
      const { holder, waiters } = await report.inspect();
      return holder?.heldSince !== undefined && waiters.length === 1;
    };
    await until(isSettled, 'the holder has recorded its grant time, and a waiter is queued', 60_000);
    await using terminal = new Terminal('inspect report', [server.address]);
    await terminal.ended;
    const [, header = '', holder = '', waiting = ''] = terminal.shown.trimEnd().split(/\r?\n/);
    const ageColumn = (row: string): number => row.search(/(?<= {2})\d+ s$/);
    // Each age is aligned under its own column heading.
    expect(ageColumn(holder)).toBeGreaterThan(0);
    expect(ageColumn(waiting)).toBeGreaterThan(ageColumn(holder));
    for (const row of [holder, waiting]) expect(header.slice(ageColumn(row) - 2)).toMatch(/^ {2}\S/);
    expect(waiting).toContain(`:${waiter.child.pid} `);
  });
});

it('conclave inspect and ls show the remaining time of a reservation, only on a terminal', async () => {
  await using conclave = await connect(server.address);
  const cart = conclave.mutex('cart');
  await cart.tryReserve({ owner: 'checkout', ttlMs: 30 * 86_400_000 });
  for (const command of ['inspect cart', 'ls']) {
    await using terminal = new Terminal(command, [server.address]);
    await terminal.ended;
    expect(terminal.shown).toMatch(/HELD FOR {2}TIME LEFT\r\n.* \d+ s +≥ 29 d 23 h\r\n/);
  }
  expect(await shell('conclave ls')).not.toContain('TIME LEFT');
  const { reservedUntil } = (await cart.inspect()).holder!;
  expect(await shell('conclave lock cart --try 2>&1')).toContain(`until at least ${reservedUntil}`);
  await cart.unreserve('checkout');
});

describe.each([
  ['config set name -', '"Zoë"\r\n', 'config get name'],
  ['kv txn', '{"then":[{"put":"name","value":"Zoë"}]}\r\n', 'kv get name'],
])('conclave %s < FILE', (write, text, read) => {
  const fed = (bytes: Buffer): ConclaveProgram =>
    new ConclaveProgram(write.split(' '), { CONCLAVE_ENDPOINTS: server.address }).feed(bytes);

  it.each(['utf8', 'utf16le'] as const)('reads %s with a byte order mark', async (encoding) => {
    expect(await fed(Buffer.from(`\ufeff${text}`, encoding)).ended).toMatchObject({ status: 0, stderr: '' });
    expect(await shell(`conclave ${read}`)).toMatch(/^"?Zoë"?\n/);
  });

  it('rejects Latin-1', async () => {
    const { status, stderr } = await fed(Buffer.from(text, 'latin1')).ended;
    expect(stderr).toContain('UTF-8');
    expect(status).toBe(65);
  });
});
