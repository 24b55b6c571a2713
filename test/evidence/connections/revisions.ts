import { once } from 'node:events';
import { connect, type Socket } from 'node:net';

import { type Frame, FrameReader, frameTypes, preface, toBytes } from './frames.js';

const inFlight = 1_000;
const acknowledged = 1;
const endOfStream = 1;
const endOfHeaders = 4;

/**
 * Creates `count` revisions as fast as etcd allows, with one put request each on the same key. It writes raw
 * frames to the socket, because an HTTP/2 client takes longer per request than etcd does.
 */
export async function makeRevisions(endpoint: string, count: number): Promise<void> {
  const { hostname, port } = new URL(endpoint);
  const socket = connect({ host: hostname, port: Number(port), noDelay: true });
  try {
    await once(socket, 'connect');
    await new Promise<void>((resolve, reject) => {
      socket.on('error', reject);
      socket.on('close', () => reject(new Error('etcd has closed the connection')));
      putAll(socket, count, resolve, reject);
    });
  } finally {
    socket.destroy();
  }
}

function putAll(socket: Socket, count: number, done: () => void, failed: (error: Error) => void): void {
  const reader = new FrameReader();
  let [sent, responded, ended] = [0, 0, 0];
  const sendMore = (): void => {
    const requests: Buffer[] = [];
    for (; sent < count && sent - ended < inFlight; sent++) requests.push(putOn(2 * sent + 1));
    if (requests.length > 0) socket.write(Buffer.concat(requests));
  };
  socket.write(Buffer.concat([preface, settings, window]));
  sendMore();
  socket.on('data', (bytes: Buffer) => {
    for (const each of reader.push(bytes)) {
      if (each.type === frameTypes.data) responded++;
      else if (each.type === frameTypes.headers && each.flags & endOfStream) ended++;
      else if (needsResponse(each)) socket.write(toBytes(responseTo(each)));
      else if (isRejection(each))
        return failed(new Error(`etcd rejects requests: ${each.payload.toString('latin1')}`));
    }
    // A rejected request ends without a data frame.
    if (responded < ended) return failed(new Error(`etcd rejected ${ended - responded} puts`));
    if (ended === count) return done();
    sendMore();
  });
}

function needsResponse({ type, flags }: Frame): boolean {
  return (type === frameTypes.settings || type === frameTypes.ping) && !(flags & acknowledged);
}

function responseTo({ type, payload }: Frame): Frame {
  return frame(type, type === frameTypes.ping ? payload : empty, acknowledged);
}

/**
 * Whether a frame rejects requests. A reset with error code 0 does not: etcd sends one if it responded before
 * it saw the end of the request.
 */
function isRejection({ type, payload }: Frame): boolean {
  return type === frameTypes.goAway || (type === frameTypes.reset && payload.readUInt32BE() !== 0);
}

const empty = Buffer.alloc(0);
const frame = (type: number, payload: Buffer, flags = 0, streamId = 0): Frame => ({
  type,
  flags,
  streamId,
  payload,
});
const settings = toBytes(frame(frameTypes.settings, empty));
/** Enlarges the flow-control window enough that no further update is needed. */
const window = toBytes(frame(frameTypes.windowUpdate, Buffer.from([0x7f, 0, 0, 0])));

/** Encodes a string for a literal header field without indexing (RFC 7541, section 6.2.2). */
const text = (value: string): Buffer => Buffer.concat([Buffer.from([value.length]), Buffer.from(value)]);
const headers = Buffer.concat([
  Buffer.from([0x83, 0x86]), // :method POST, :scheme http
  Buffer.from([0x04]), // :path
  text('/etcdserverpb.KV/Put'),
  Buffer.from([0x01]), // :authority
  text('localhost'),
  Buffer.from([0x0f, 0x10]), // content-type
  text('application/grpc'),
  Buffer.from([0x00]),
  text('te'),
  text('trailers'),
]);
const key = Buffer.concat([Buffer.from([0x0a]), text('others')]);
const message = Buffer.concat([Buffer.from([0, 0, 0, 0, key.length]), key]);
const request = Buffer.concat([
  toBytes(frame(frameTypes.headers, headers, endOfHeaders)),
  toBytes(frame(frameTypes.data, message, endOfStream)),
]);
const [idOfHeaders, idOfData] = [5, headers.length + 9 + 5];

function putOn(streamId: number): Buffer {
  const bytes = Buffer.from(request);
  bytes.writeUInt32BE(streamId, idOfHeaders);
  bytes.writeUInt32BE(streamId, idOfData);
  return bytes;
}
