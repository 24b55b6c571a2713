import dns, { type LookupAddress } from 'node:dns';

/**
 * Decides in which order the IP addresses of one host name are dialed: least recently used first. A name may
 * stand for several members, and a client reconnects because its member failed. That member may still accept
 * connections, for example if it is cut off from its peers.
 */
export class AddressRotation {
  readonly #host: string;
  /** The addresses that were used, least recent first. Not an index, because DNS servers shuffle records. */
  #used: readonly string[] = [];

  constructor(host: string) {
    this.#host = host;
  }

  /** Resolves the name again, because the members behind it may have changed. */
  async resolve(): Promise<readonly string[]> {
    const addresses = alternatingFamilies(await lookUp(this.#host));
    this.#used = this.#used.filter((address) => addresses.includes(address));
    return [...new Set(addresses)].sort((a, b) => this.#used.indexOf(a) - this.#used.indexOf(b));
  }

  /** Moves an address to the end of the order. */
  markUsed(address: string): void {
    this.#used = [...this.#used.filter((other) => other !== address), address];
  }
}

/** Resolves a name with the options that `net.connect` uses. */
function lookUp(host: string): Promise<readonly LookupAddress[]> {
  const hints = process.platform === 'win32' ? 0 : dns.ADDRCONFIG;
  return new Promise((resolve, reject) => {
    dns.lookup(host, { all: true, hints }, (error, found) => {
      if (error) reject(error);
      else resolve(found);
    });
  });
}

/** Alternates between IPv6 and IPv4, so that a broken family costs only one attempt (RFC 8305, section 4). */
function alternatingFamilies(found: readonly LookupAddress[]): readonly string[] {
  const preferred = found.filter(({ family }) => family === found[0]?.family);
  const others = found.filter(({ family }) => family !== found[0]?.family);
  return found.flatMap((_, i) => [preferred[i]?.address ?? [], others[i]?.address ?? []].flat());
}
