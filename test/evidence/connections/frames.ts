/** An HTTP/2 frame (RFC 9113, section 4.1). */
export interface Frame {
  readonly type: number;
  readonly flags: number;
  readonly streamId: number;
  readonly payload: Buffer;
}

export const frameTypes = {
  data: 0,
  headers: 1,
  reset: 3,
  settings: 4,
  ping: 6,
  goAway: 7,
  windowUpdate: 8,
} as const;

const headerBytes = 9;

/** The connection preface, which a client sends before its first frame. */
export const preface: Buffer = Buffer.from('PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n');

/** Splits one direction of a connection into frames. */
export class FrameReader {
  #rest: Buffer = Buffer.alloc(0);
  #skip: number;

  /** @param skip the number of bytes before the first frame */
  constructor(skip: number = 0) {
    this.#skip = skip;
  }

  *push(bytes: Buffer): Generator<Frame, void, undefined> {
    const all = this.#rest.length === 0 ? bytes : Buffer.concat([this.#rest, bytes]);
    let at = Math.min(this.#skip, all.length);
    this.#skip -= at;
    while (all.length - at >= headerBytes) {
      const end = at + headerBytes + all.readUIntBE(at, 3);
      if (end > all.length) break;
      yield {
        type: all[at + 3] ?? 0,
        flags: all[at + 4] ?? 0,
        streamId: all.readUInt32BE(at + 5),
        payload: all.subarray(at + headerBytes, end),
      };
      at = end;
    }
    this.#rest = all.subarray(at);
  }
}

export function toBytes({ type, flags, streamId, payload }: Frame): Buffer {
  const header = Buffer.alloc(headerBytes);
  header.writeUIntBE(payload.length, 0, 3);
  header[3] = type;
  header[4] = flags;
  header.writeUInt32BE(streamId, 5);
  return Buffer.concat([header, payload]);
}
