import { closeSync, openSync, readSync } from 'node:fs';
import { maxSendableBytes } from '../../base/bytes.js';
import { binaryProblem, containsPem } from '../../transport/etcd/pem.js';
import { checkedTls } from '../../transport/etcd/tls.js';
import type { ConnectOptions } from '../../index.js';
import { exitStatus, Failure, oneLine, usageError } from '../failure.js';
import { promptForPassword } from '../io/password.js';
import { warn } from '../io/printing.js';
import { readText } from '../io/text-reader.js';
import { defined } from './option.js';
import { isRereadable, rereading } from './rereading.js';

type Setting = 'username' | 'password-file' | 'ca' | 'cert' | 'key';
type Values = Readonly<Record<Setting, string | undefined>>;

/** Returns the option or variable that supplied a setting, for error messages. */
type SourceOf = (name: Setting) => string;

export interface LoginArguments {
  readonly options: Pick<ConnectOptions, 'username' | 'password' | 'tls'>;
  /** The explanation to give if etcd rejects the password because it is empty. */
  readonly whyEmpty?: string;
}

/**
 * Reads the credentials and certificates. Those in regular files become functions, which read them again.
 *
 * @throws Failure or TypeError that names the file at fault
 */
export async function loginOf(values: Values, sourceOf: SourceOf): Promise<LoginArguments> {
  const { username, 'password-file': file } = values;
  if (file !== undefined && username === undefined)
    throw usageError(`${sourceOf('password-file')} requires --username`);
  const tls = tlsOf(values, sourceOf);
  const variable = process.env['CONCLAVE_PASSWORD'];
  if (username === undefined) {
    if (variable) warn('CONCLAVE_PASSWORD is ignored without --username or CONCLAVE_USERNAME');
    return { options: tls };
  }
  const withPassword = (password: string | (() => string), whyEmpty: string): LoginArguments => ({
    options: { ...tls, username, password },
    whyEmpty,
  });
  if (file !== undefined) {
    const source = sourceOf('password-file');
    const read = (): string => readOptionFile(file, source).split(/\r?\n/, 1)[0] ?? '';
    const password = isRereadable(file) ? rereading(read) : read();
    return withPassword(password, `the first line of ${source} ${file} is empty`);
  }
  if (variable !== undefined) return withPassword(variable, 'CONCLAVE_PASSWORD is set, but empty');
  return withPassword(
    await promptForPassword(`Password for etcd user ${username}: `),
    'no password was entered',
  );
}

function tlsOf(values: Values, sourceOf: SourceOf): Pick<ConnectOptions, 'tls'> {
  const nameOf = (name: Setting): string =>
    values[name] === undefined ? `--${name}` : `${sourceOf(name)} ${values[name]}`;
  const read = (name: 'ca' | 'cert' | 'key'): string | undefined => {
    const file = values[name];
    if (file === undefined) return undefined;
    if (containsPem(file))
      throw usageError(`${sourceOf(name)} must be the path of a PEM file, not its contents`);
    const bytes = readBytes(file, sourceOf(name));
    const problem = binaryProblem(bytes, name === 'key' ? 'private key' : 'certificate');
    if (problem !== undefined) throw new Failure(exitStatus.badData, `${nameOf(name)} ${problem}`);
    return readText(bytes, nameOf(name));
  };
  const given = (['ca', 'cert', 'key'] as const).filter((name) => values[name] !== undefined);
  if (given.length === 0) return {};
  const readOnce = given.filter((name) => !isRereadable(values[name] ?? ''));
  const fixed = new Map(readOnce.map((name) => [name, read(name)]));
  const current: typeof read = (name) => fixed.get(name) ?? read(name);
  const tls = rereading(() =>
    checkedTls(defined({ ca: current('ca'), cert: current('cert'), key: current('key') }), nameOf),
  );
  return { tls: fixed.size < given.length ? tls : tls() };
}

/**
 * Reads the text file that an option points to.
 *
 * @param source the option or variable that supplied the path, for error messages
 * @throws Failure if the file is too large, or cannot be read or decoded
 */
export function readOptionFile(path: string, source: string): string {
  return readText(readBytes(path, source), `${source} ${path}`);
}

function readBytes(path: string, source: string): Uint8Array {
  const chunks: Uint8Array[] = [];
  let bytes = 0;
  for (const chunk of chunksOf(path, source)) {
    bytes += chunk.length;
    if (bytes > maxSendableBytes)
      throw usageError(`${source} ${path} exceeds the limit of ${maxSendableBytes} bytes. Check the path`);
    chunks.push(chunk);
  }
  return Buffer.concat(chunks);
}

/** Reads a file in parts, because a pipe or a device has no size to check first. */
function* chunksOf(path: string, source: string): Generator<Uint8Array, void, undefined> {
  try {
    using cleanup = new DisposableStack();
    const file = cleanup.adopt(openSync(path, 'r'), closeSync);
    const buffer = Buffer.alloc(65_536);
    for (let length = readSync(file, buffer); length > 0; length = readSync(file, buffer))
      yield Buffer.copyBytesFrom(buffer, 0, length);
  } catch (error) {
    throw usageError(`${source}: cannot read the file (${oneLine(error)})`, { cause: error });
  }
}
