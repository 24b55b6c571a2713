import { Cluster, type ClusterOptions } from '../../../support/rig/cluster.js';
import type { Links } from './links.js';
import { NamespaceLinks } from './namespace-links.js';
import { Namespaces } from './namespaces.js';
import { client, member, type Node } from './node.js';
import { ProxyLinks } from './proxy-links.js';
import { Relay } from './relay.js';

export interface TopologyOptions {
  readonly cluster: ClusterOptions;
  readonly members: number;
  readonly clients: number;
  readonly seed: number;
}

/** A cluster, slots for client processes, and the network between them. */
export interface Topology extends AsyncDisposable {
  readonly cluster: Cluster;
  readonly links: Links;
  /** Returns the member endpoints for the client in a slot. */
  endpointsFor(client: number): readonly string[];
  /**
   * Returns the command prefix that runs a program in a slot. The prefix execs the program, so the pid is the
   * same.
   */
  enter(client: number): readonly string[];
}

/** Starts an ordinary cluster with a proxy between each client and each member. */
export async function onLoopback(options: TopologyOptions): Promise<Topology> {
  const cluster = await Cluster.start(options.cluster);
  const links = await ProxyLinks.start(cluster.endpoints, options.clients);
  return {
    cluster,
    links,
    endpointsFor: (client) => links.endpointsFor(client),
    enter: () => [],
    [Symbol.asyncDispose]: () => disposeAll([links, cluster]),
  };
}

/**
 * Puts each member and each client in its own network namespace. This process reaches the members through
 * another namespace, which faults do not affect.
 */
export async function inNamespaces(options: TopologyOptions): Promise<Topology> {
  const members = Array.from({ length: options.members }, (_, i) => member(i));
  const clients = Array.from({ length: options.clients }, (_, i) => client(i));
  const owned: AsyncDisposable[] = [];
  const own = <T extends AsyncDisposable>(resource: T): T => {
    owned.unshift(resource);
    return resource;
  };
  const dispose = (): Promise<void> => disposeAll(owned);
  try {
    const namespaces = own(await Namespaces.create([...members, ...clients, 'observer']));
    const hosts = members.map((node) => namespaces.addressOf(node));
    const targets = hosts.map((host) => ({ host, port: 2379 }));
    const relay = own(await Relay.start(namespaces.enter('observer'), targets));
    const enter = (node: Node): readonly string[] => namespaces.enter(node);
    const endpoints = relay.ports.map((port) => `http://127.0.0.1:${port}`);
    const placement = { hosts, endpoints, enter: members.map(enter) };
    const cluster = own(await Cluster.start({ ...options.cluster, placement }));
    return {
      cluster,
      links: own(new NamespaceLinks(namespaces, options.seed)),
      endpointsFor: () => hosts.map((host) => `http://${host}:2379`),
      enter: (index) => enter(client(index)),
      [Symbol.asyncDispose]: dispose,
    };
  } catch (error) {
    await dispose();
    throw error;
  }
}

/** Disposes of all resources sequentially, even if one of them throws. */
export async function disposeAll(resources: readonly AsyncDisposable[]): Promise<void> {
  const errors: unknown[] = [];
  for (const each of resources) {
    try {
      await each[Symbol.asyncDispose]();
    } catch (error) {
      errors.push(error);
    }
  }
  if (errors.length > 0) throw errors.length === 1 ? errors[0] : new AggregateError(errors);
}
