import { isCausedByShim } from '../../base/lookalikes.js';
import { type Conclave, connect, type ConnectOptions, isConclaveError } from '../../index.js';
import { hasConflictingClusters, isCertificateRejected } from '../../store/request/rejections.js';
import { clientCertificateProblem } from '../certificates.js';
import { Failure, failureOf, type StatusByCode, usageError, withAdvice } from '../failure.js';
import { defined, type OptionValues } from './option.js';
import { type LoginArguments, loginOf } from './login.js';
import { Signals } from '../signals.js';

/** The global options, which every command accepts. */
export const commonOptions = {
  endpoints: { value: 'URL,...', description: 'etcd endpoints (default http://127.0.0.1:2379)' },
  namespace: { value: 'NAME', description: "prefix of Conclave's keys (default conclave)" },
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
  'no-auto-compact': { description: "never compact etcd's history, even if it is about to fill the quota" },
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

/**
 * Fills in omitted options from the environment. An empty variable counts as unset, unless it selects the data: a script
 * that fell back to the default would acquire a lock that excludes none of its peers.
 *
 * @throws Failure if the endpoints or the namespace are empty
 */
export function withEnvironment(given: CommonValues): CommonValues {
  for (const name of ['endpoints', 'namespace'] as const)
    if ((given[name] ?? process.env[variables[name]]) === '') throw emptySetting(sourceOf(given, name));
  const named = Object.entries(variables).map(([name, variable]) => {
    const text = process.env[variable];
    return [name, given[name as Setting] ?? (text === '' ? undefined : text)];
  });
  return { ...given, ...(Object.fromEntries(named) as Pick<CommonValues, Setting>) };
}

/** Returns the option or the variable that supplies a setting. */
function sourceOf(given: CommonValues, name: Setting): string {
  return given[name] === undefined ? variables[name] : `--${name}`;
}

/** Creates the failure for an option or a variable whose default is not safe to fall back to. */
export function emptySetting(source: string): Failure {
  return usageError(`${source} is set, but empty. Give it a value, or remove it to use the default`);
}

/** Describes an etcd that was unreachable when a command started. */
export interface Outage {
  readonly message: string;
  /** Resolves once etcd responds. @throws AuthError if it rejects the credentials; the signal's reason */
  untilOver(signal: AbortSignal): Promise<void>;
}

export interface ConnectionSettings extends Pick<ConnectOptions, 'sessionTtlMs' | 'autoCompact'> {
  /** Overrides for the default mapping from error codes to exit statuses. */
  readonly failures?: StatusByCode | undefined;
  /** If set, an unreachable etcd is reported to this callback, and the command runs anyway. */
  readonly onUnreachable?: ((outage: Outage) => void) | undefined;
  /** If set, endpoints that are not a single etcd cluster yield a client that can only request their status. */
  readonly allowsConflictingClusters?: boolean | undefined;
}

/** How long a command that also runs without etcd waits for it, so that wrong credentials fail at startup. */
const optionalConnectTimeoutMs = 2_000;

/**
 * Connects, calls `use`, then closes the connection, which releases anything that is still held.
 *
 * @throws Failure with the exit status that matches the error
 */
export async function withConclave<T>(
  given: CommonValues,
  { failures, ...settings }: ConnectionSettings,
  use: (conclave: Conclave, signals: Signals, login: LoginArguments) => Promise<T>,
): Promise<T> {
  const signals = new Signals();
  let conclave: Conclave | undefined;
  let login: LoginArguments | undefined;
  try {
    login = await loginOf(withEnvironment(given), (name) => sourceOf(given, name));
    conclave = await open(given, login, settings);
    return await use(conclave, signals, login);
  } catch (error) {
    const failure = failureOf(error, failures);
    const problem = isCertificateRejected(failure) && (await clientCertificateProblem(login?.options.tls));
    if (!problem) throw failure;
    throw new Failure(failure.status, withAdvice(failure.message, problem), { cause: failure.cause });
  } finally {
    signals.exitOnNextSignal();
    await conclave?.close();
  }
}

async function open(
  given: CommonValues,
  login: LoginArguments,
  { onUnreachable, allowsConflictingClusters, ...settings }: ConnectionSettings,
): Promise<Conclave> {
  const values = withEnvironment(given);
  const { namespace, holder } = values;
  try {
    const endpoints = endpointsOf(values);
    const options = { ...settings, ...login.options, ...defined({ namespace, holder }), endpoints };
    if (allowsConflictingClusters) return await connectDespiteConflict(options);
    return await (onUnreachable ? connectIfReachable(options, onUnreachable) : connect(options));
  } catch (error) {
    const { status, message } = failureOf(error);
    if (
      login.whyEmpty !== undefined &&
      isConclaveError(error, 'AUTH') &&
      /password is empty/.test(error.message)
    )
      throw new Failure(status, withAdvice(error.message, login.whyEmpty), { cause: error });
    const names = Object.keys(variables) as Setting[];
    const read = names.filter((name) => given[name] === undefined && values[name] !== undefined);
    const unmentioned = read.map((name) => variables[name]).filter((variable) => !message.includes(variable));
    if (unmentioned.length === 0) throw error;
    const advice = `Settings read from the environment: ${unmentioned.join(', ')}`;
    throw new Failure(status, withAdvice(message, advice), { cause: error });
  }
}

async function connectDespiteConflict(options: ConnectOptions): Promise<Conclave> {
  try {
    return await connect(options);
  } catch (error) {
    if (!hasConflictingClusters(error) && !isCausedByShim(error)) throw error;
    return connect({ ...options, skipFirstResponse: true });
  }
}

/** Connects to etcd. If it is unreachable, returns a client that connects once etcd is available. */
async function connectIfReachable(
  options: ConnectOptions,
  onUnreachable: (outage: Outage) => void,
): Promise<Conclave> {
  try {
    return await connect({ ...options, connectTimeoutMs: optionalConnectTimeoutMs });
  } catch (error) {
    if (!isConclaveError(error, 'UNAVAILABLE')) throw error;
    const conclave = await connect({ ...options, skipFirstResponse: true });
    onUnreachable({
      message: failureOf(error).message,
      async untilOver(signal) {
        const probe = await connect({ ...options, connectTimeoutMs: Infinity, signal });
        await probe.close();
      },
    });
    return conclave;
  }
}

/** Returns the endpoints in the format that `connect` accepts. */
export function endpointsOf({ endpoints = '127.0.0.1:2379' }: CommonValues): string {
  if (/^[\s"']*memory:/i.test(endpoints))
    throw usageError(
      'memory: endpoints exist only inside one process. Use an etcd endpoint, or start one with conclave dev',
    );
  return endpoints;
}
