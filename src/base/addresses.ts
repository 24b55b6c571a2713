import { unescape } from 'node:querystring';
import { fileURLToPath, URL as NodeUrl } from 'node:url';

const surroundingQuotes = /^[\s"']+|[\s"']+$/g;
const schemes = /^(https?:\/\/|unixs?:)/i;

/**
 * Normalizes addresses as they appear on command lines and in env files. Accepts lists separated by commas or
 * spaces, surrounding quotes, a trailing `/`, and an uppercase or missing scheme. An address without a scheme
 * inherits the scheme of the first address, or else the scheme implied by `hasTls`.
 *
 * The name of an in-memory engine (`memory:NAME`) may contain commas.
 *
 * @returns each address as `scheme://host:port`, if it is well formed
 */
export function normalizeAddresses(given: string | readonly string[], hasTls = false): readonly string[] {
  const parts = [given].flat().flatMap(splitAddresses);
  const scheme = schemes.exec(parts[0] ?? '')?.[0] ?? (hasTls ? 'https://' : 'http://');
  return parts.map((part) => {
    const full = /^(unixs?|memory):|:\/\//i.test(part) ? part : scheme + part;
    const address = full.replace(/^[a-z]+:/i, (each) => each.toLowerCase());
    return address.startsWith('http') ? address.replace(/\/+$/, '') : address;
  });
}

/** Accepts both classes, because jsdom and happy-dom replace the global one, while `pathToFileURL` returns Node's. */
export function isUrl(value: unknown): value is URL {
  return value instanceof URL || value instanceof NodeUrl;
}

/** Converts a `URL` to an address. A `URL` omits the default port of its scheme and escapes its path. */
export function addressText<Other>(given: URL | Other): string | Other {
  if (!isUrl(given)) return given;
  const { protocol, host, port, href } = given;
  if (protocol !== 'http:' && protocol !== 'https:') return unescape(href);
  const origin = `${protocol}//${host}`;
  // Keep credentials, a path or a query, so that they are rejected as they are in a string.
  if (href !== `${origin}/`) return href;
  return port === '' ? `${origin}:${protocol === 'http:' ? 80 : 443}` : origin;
}

/** Converts a `file:` URL to a path. @throws TypeError for a URL with another scheme */
export function pathText<Other>(given: URL | Other): string | Other {
  return isUrl(given) ? fileURLToPath(given) : given;
}

function splitAddresses(text: string): readonly string[] {
  const trimmed = text.replace(surroundingQuotes, '');
  if (/^memory:/i.test(trimmed)) return [trimmed];
  return trimmed
    .split(',')
    .map((part) => part.replace(surroundingQuotes, ''))
    .flatMap((part) => (/^unixs?:/i.test(part) ? part : part.split(/\s+/))) // a socket path may contain spaces
    .filter((part) => part !== '');
}
