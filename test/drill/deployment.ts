import { readFileSync } from 'node:fs';
import { onTestFailed, onTestFinished } from 'vitest';
import { type Conclave, connect } from '../../src/index.js';
import { ConclaveProgram } from '../cli/conclave-program.js';
import { startCarrier } from '../examples/service/carrier.js';
import { checkSameHashes } from '../support/rig/member-hashes.js';
import { Proxy } from '../support/rig/proxy.js';
import { Alerts } from './alerts.js';
import { type EtcdHost, etcdHosts } from './etcd-hosts.js';
import { Operator, type Variables } from './operator.js';
import { poll } from './poll.js';
import { Service } from './service.js';

export interface Deployment {
  readonly operator: Operator;
  readonly hosts: readonly EtcdHost[];
  readonly service: Service;
  readonly alerts: Alerts;
  /** Resets every connection from the service and `conclave ui` to etcd, as a brief network fault does. */
  readonly resetConnections: () => void;
  /** Connects a client with the login of the service. */
  readonly connect: () => Promise<Conclave>;
}

/**
 * Starts etcd with mutual TLS and authentication, the service under load as the user `billing`, and `conclave ui` as
 * the read-only user `dashboard`. Resolves when all is healthy. Everything stops when the test finishes.
 */
export async function deploy(): Promise<Deployment> {
  const operator = owned(Operator.open());
  const hosts = await startEtcd(operator);
  await enableAuthentication(operator);

  const proxies = await Promise.all(hosts.map(async ({ endpoint }) => owned(await Proxy.start(endpoint))));
  await operator.installCertificates(['app']);
  const loginOf = (user: string): Variables => ({
    CONCLAVE_ENDPOINTS: proxies.map(({ endpoint }) => endpoint).join(','),
    CONCLAVE_NAMESPACE: 'shipping',
    CONCLAVE_USERNAME: user,
    CONCLAVE_PASSWORD_FILE: operator.path(`${user}.password`),
    CONCLAVE_CA_FILE: operator.path('app/ca.crt'),
    CONCLAVE_CERT_FILE: operator.path('app/client.crt'),
    CONCLAVE_KEY_FILE: operator.path('app/client.key'),
  });
  operator.export(loginOf('billing'));

  const service = owned(new Service(owned(await startCarrier()), loginOf('billing')));
  const ui = owned(new ConclaveProgram(['ui', '--port', '0'], loginOf('dashboard')));
  printOnFailure('service', () => service.logs);
  printOnFailure('conclave ui', () => [ui.stderr]);
  await Promise.all([service.start(), ui.printed('http://')]);
  await service.untilServing();

  const targets = [
    { job: 'conclave-ui', url: /http:\/\/[\d.:]+/.exec(ui.stdout + ui.stderr)![0] },
    ...hosts.map(({ metricsUrl }) => ({ job: 'etcd', url: metricsUrl })),
  ];
  const alerts = owned(Alerts.start(targets, operator.path('scrapes.json')));
  await alerts.untilClear();
  return {
    operator,
    hosts,
    service,
    alerts,
    resetConnections: () => proxies.forEach((proxy) => proxy.cut()),
    connect: () => {
      const read = (file: string): string => readFileSync(operator.path(file), 'utf8').trim();
      return connect({
        endpoints: proxies.map(({ endpoint }) => endpoint),
        namespace: 'shipping',
        username: 'billing',
        password: read('billing.password'),
        tls: { ca: read('app/ca.crt'), cert: read('app/client.crt'), key: read('app/client.key') },
      });
    },
  };
}

async function startEtcd(operator: Operator): Promise<EtcdHost[]> {
  const hosts = await etcdHosts(operator);
  await operator.run('./certificates.sh');
  await operator.installCertificates(hosts.map(({ name }) => name));
  operator.export({
    ETCDCTL_ENDPOINTS: hosts.map(({ endpoint }) => endpoint).join(','),
    ETCDCTL_CACERT: 'certificates/ca.crt',
    ETCDCTL_CERT: 'certificates/client.crt',
    ETCDCTL_KEY: 'certificates/client.key',
  });
  for (const { member } of hosts) {
    member.start();
    onTestFinished(() => member.kill());
  }
  onTestFinished(() => {
    const etcdctl = (...args: string[]) =>
      operator.run(`env -u ETCDCTL_ENDPOINTS etcdctl ${args.join(' ')} 2>/dev/null`);
    return checkSameHashes(
      etcdctl,
      hosts.flatMap(({ member, endpoint }) => (member.running ? endpoint : [])),
    );
  });
  printOnFailure('etcd', () => hosts.map(({ member }) => member.log));
  await poll(() => operator.run('etcdctl endpoint health'));
  return hosts;
}

async function enableAuthentication(operator: Operator): Promise<void> {
  const password = operator.createPassword('root');
  await operator.runDocumented('enable');
  operator.export({ ETCDCTL_USER: 'root', ETCDCTL_PASSWORD: password });
  operator.createPassword('billing');
  await operator.runDocumented('namespace');
  operator.createPassword('dashboard');
  await operator.runDocumented('observer');
}

/** Disposes of the resource when the test finishes, in reverse order of creation. */
function owned<T extends Disposable | AsyncDisposable>(resource: T): T {
  onTestFinished(() =>
    Symbol.asyncDispose in resource ? resource[Symbol.asyncDispose]() : resource[Symbol.dispose](),
  );
  return resource;
}

function printOnFailure(title: string, logs: () => readonly string[]): void {
  const noise = /^([\s}].*|.*"info".*)\n/gm; // Stack traces, and etcd's startup messages.
  onTestFailed(() => {
    for (const log of logs()) console.error(`== ${title}\n${log.replace(noise, '').slice(-1_500)}`);
  });
}
