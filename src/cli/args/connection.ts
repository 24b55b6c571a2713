import { readFileSync } from 'node:fs';
import { type Conclave, connect, type ConnectOptions } from '../../index.js';
import { Failure, failureOf, oneLine, type StatusByCode, usageError, withAdvice } from '../failure.js';
import { defined, type OptionValues } from './option.js';
import { promptForPassword } from '../io/password.js';
import { Signals } from '../signals.js';
import { readText } from '../io/text-reader.js';

/** The global options, which every command accepts. */
export const commonOptions = {
  endpoints: { value: 'URL,...', description: 'etcd endpoints (default http://127.0.0.1:2379)' },
  namespace: { value: 'NAME', description: 'prefix of all keys (default conclave)' },
  username: {
    value: 'NAME',
    description: 'etcd user; prompts for the password unless CONCLAVE_PASSWORD or --password-file is set',
  },
  'password-file': { value: 'FILE', description: 'read the password from the first line of FILE' },
  ca: { value: 'FILE', description: 'CA certificate for verifying the servers, in PEM format' },
  cert: { value: 'FILE', description: 'client certificate, in PEM format' },
  key: { value: 'FILE', description: 'client private key, in PEM format' },
  holder: {
    value: 'NAME',
    description: 'name shown for this process as a holder or waiter (default HOST:PID)',
  },
  json: { description: 'print one JSON object per line, with 64-bit integers as strings' },
  help: { description: 'show this help' },
} as const;

export type CommonValues = OptionValues<typeof commonOptions>;

/**
 * The environment variable that serves as the fallback for each option. Variables that hold a file path end
 * in `_FILE`, because `CONCLAVE_KEY` already passes the key of the lock to a child command.
 */
export const variables = {
  endpoints: 'CONCLAVE_ENDPOINTS',
  namespace: 'CONCLAVE_NAMESPACE',
  username: 'CONCLAVE_USERNAME',
  'password-file': 'CONCLAVE_PASSWORD_FILE',
  ca: 'CONCLAVE_CA_FILE',
  cert: 'CONCLAVE_CERT_FILE',
  key: 'CONCLAVE_KEY_FILE',
  holder: 'CONCLAVE_HOLDER',
} as const;

type Setting = keyof typeof variables;

/** Fills in omitted options from the environment. An empty variable counts as unset. */
export function withEnvironment(given: CommonValues): CommonValues {
  const named = Object.entries(variables).map(([name, variable]) => {
    const text = process.env[variable];
    return [name, given[name as Setting] ?? (text === '' ? undefined : text)];
  });
  return { ...given, ...(Object.fromEntries(named) as Pick<CommonValues, Setting>) };
}

export interface ConnectionSettings extends Pick<ConnectOptions, 'sessionTtlMs'> {
  /** Overrides for the default mapping from error codes to exit statuses. */
  readonly failures?: StatusByCode | undefined;
}

/**
 * Connects, calls `use`, then closes the connection, which releases anything that is still held.
 *
 * @throws Failure with the exit status that matches the error
 */
export async function withConclave<T>(
  given: CommonValues,
  { failures, ...options }: ConnectionSettings,
  use: (conclave: Conclave, signals: Signals) => Promise<T>,
): Promise<T> {
  const signals = new Signals();
  let conclave: Conclave | undefined;
  try {
    conclave = await open(given, options);
    return await use(conclave, signals);
  } catch (error) {
    throw failureOf(error, failures);
  } finally {
    signals.exitOnNextSignal();
    await conclave?.close();
  }
}

async function open(given: CommonValues, options: ConnectOptions): Promise<Conclave> {
  const values = withEnvironment(given);
  const login = await loginOf(values, (name) => (given[name] === undefined ? variables[name] : `--${name}`));
  const { namespace, holder } = values;
  try {
    const endpoints = endpointsOf(values);
    return await connect({ ...options, ...login, ...defined({ namespace, holder }), endpoints });
  } catch (error) {
    const { status, message } = failureOf(error);
    const settings = Object.keys(variables) as Setting[];
    const read = settings.filter((name) => given[name] === undefined && values[name] !== undefined);
    const unmentioned = read.map((name) => variables[name]).filter((variable) => !message.includes(variable));
    if (unmentioned.length === 0) throw error;
    const advice = `Settings read from the environment: ${unmentioned.join(', ')}`;
    throw new Failure(status, withAdvice(message, advice), { cause: error });
  }
}

/** @param sourceOf returns the option or variable that supplied a setting, for error messages */
async function loginOf(
  values: CommonValues,
  sourceOf: (name: Setting) => string,
): Promise<Pick<ConnectOptions, 'username' | 'password' | 'tls'>> {
  const { username, 'password-file': passwordFile } = values;
  if (passwordFile !== undefined && username === undefined)
    throw usageError(`${sourceOf('password-file')} requires --username`);
  const contentOf = (name: 'ca' | 'cert' | 'key' | 'password-file'): string | undefined => {
    const file = values[name];
    return file === undefined ? undefined : readOptionFile(file, sourceOf(name));
  };
  const tls = defined({ ca: contentOf('ca'), cert: contentOf('cert'), key: contentOf('key') });
  const password =
    username === undefined ? undefined : await passwordOf(username, contentOf('password-file'));
  return { ...defined({ username, password }), ...(Object.keys(tls).length > 0 && { tls }) };
}

/** Returns the endpoints in the format that `connect` accepts. */
export function endpointsOf({ endpoints = '' }: CommonValues): string {
  if (/^[\s"']*memory:/i.test(endpoints))
    throw usageError(
      'memory: endpoints exist only inside one process. Use an etcd endpoint, or start one with conclave dev',
    );
  return endpoints === '' ? '127.0.0.1:2379' : endpoints;
}

/** @param file the contents of the password file, whose first line is the password */
async function passwordOf(username: string, file: string | undefined): Promise<string> {
  if (file !== undefined) return file.split(/\r?\n/, 1)[0] ?? '';
  return (
    process.env['CONCLAVE_PASSWORD'] ?? (await promptForPassword(`Password for etcd user ${username}: `))
  );
}

/**
 * Reads the text file that an option points to.
 *
 * @param source the option or variable that supplied the path, for error messages
 * @throws Failure if the file cannot be read or decoded
 */
export function readOptionFile(path: string, source: string): string {
  let bytes: Buffer;
  try {
    bytes = readFileSync(path);
  } catch (error) {
    throw usageError(`${source}: cannot read the file (${oneLine(error)})`, { cause: error });
  }
  return readText(bytes, `${source} ${path}`);
}
