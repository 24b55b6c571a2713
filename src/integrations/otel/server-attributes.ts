import type { Attributes } from '@opentelemetry/api';

/** Describes an endpoint with the conventional attributes. The in-memory engine has none. */
export function serverAttributes(endpoint: string): Attributes {
  const [, path] = /^unixs?:(?:\/\/)?(.*)$/s.exec(endpoint) ?? [];
  if (path !== undefined) return { 'server.address': path };
  const [, host, port] = /^https?:\/\/\[?(.*?)\]?:(\d+)$/.exec(endpoint) ?? [];
  return host === undefined ? {} : { 'server.address': host, 'server.port': Number(port) };
}
