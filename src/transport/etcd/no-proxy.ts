import { BlockList, isIP } from 'node:net';

import { withoutRootDot } from './address.js';

export type Environment = Readonly<Record<string, string | undefined>>;

/** A host name or an IP address without brackets, and a port. */
export interface ProxyTarget {
  readonly host: string;
  readonly port: number;
}

/**
 * Returns whether a connection must not use a proxy. That is the case for the local machine, and for every
 * target that either Go (and so etcdctl) or grpc-js would exclude.
 */
export function bypassesProxy(target: ProxyTarget, environment: Environment): boolean {
  const { no_grpc_proxy: forGrpc, no_proxy: lowerCase = '', NO_PROXY: upperCase = '' } = environment;
  const entries = (forGrpc || `${lowerCase},${upperCase}`).toLowerCase().split(',');
  const host = withoutRootDot(target.host.toLowerCase());
  return isLoopback(host) || entries.some((entry) => matches(entry.trim(), { host, port: target.port }));
}

function isLoopback(host: string): boolean {
  return /(^|\.)localhost$/.test(host) || isWithin(host, '127.0.0.0/8') || isWithin(host, '::1');
}

function matches(entry: string, { host, port }: ProxyTarget): boolean {
  if (entry === '*') return true;
  // An IPv6 address has a port only if it is in brackets.
  const [, pattern = entry, onlyPort] =
    /^\[(.*)\](?::(\d+))?$/.exec(entry) ?? /^([^:]*):(\d+)$/.exec(entry) ?? [];
  if (onlyPort !== undefined && Number(onlyPort) !== port) return false;
  const suffix = withoutRootDot(pattern.replace(/^\*\./, '.'));
  return suffix !== '' && (host.endsWith(suffix) || isWithin(host, pattern));
}

/** @param network an IP address, with an optional prefix length as in `10.0.0.0/8` */
function isWithin(host: string, network: string): boolean {
  const [, address = '', length] = /^([^/]+)(?:\/(\d+))?$/.exec(network) ?? [];
  const allBits = isIP(address) === 4 ? 32 : 128;
  const bits = Number(length ?? allBits);
  if (!isIP(host) || !isIP(address) || bits > allBits) return false;
  const list = new BlockList();
  list.addSubnet(address, bits, familyOf(address));
  return list.check(host, familyOf(host));
}

function familyOf(address: string): 'ipv4' | 'ipv6' {
  return isIP(address) === 4 ? 'ipv4' : 'ipv6';
}
