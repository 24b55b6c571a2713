// The floor of an uncontended lock in Node: a bare HTTP/2 client that sends the equivalent of Conclave's two
// transactions. They are encoded once, and each operation only fills in a name and a revision.
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { connect } from 'node:http2';
import { compare, get, prefix, put, remove, txn } from '../../.modules/store/model/operations.js';
import { readHeaderOf } from '../../.modules/transport/etcd/wire/responses.js';
import { toFrame, unaryRpcs } from '../../.modules/transport/etcd/wire/rpcs.js';
import { framePrefixBytes } from '../../.modules/transport/etcd/wire/writer.js';

const namePlaceholder = '######';
/** The largest integer that is encoded in five bytes. A smaller revision is padded to that length. */
const revisionPlaceholder = { value: 2n ** 35n - 1n, bytes: Buffer.from([255, 255, 255, 255, 127]) };
const windowBytes = 8 * 2 ** 20;
const grpcHeaders = { ':method': 'POST', 'content-type': 'application/grpc', te: 'trailers' };

export async function open(address) {
  const connection = connect(address, { settings: { initialWindowSize: windowBytes } });
  await once(connection, 'remoteSettings');
  connection.setLocalWindowSize(windowBytes);
  return { openSession: () => openSession(connection), close: () => connection.close() };
}

async function openSession(connection) {
  const call = async (rpc, request) => rpc.read(await send(connection, rpc, toFrame(rpc, request)));
  const { id: lease } = await call(unaryRpcs.leaseGrant, { id: 0n, ttlSeconds: 86_400 });
  const key = `conclave/session/${lease.toString(16)}`;
  const { header } = await call(unaryRpcs.put, put(key, '{}', { lease }));
  const session = { key, lease, epoch: header.revision };
  const templates = new Map();
  let names = 0;
  return {
    async lock(_name, _work, { perCall = 1 }) {
      const isFirst = !templates.has(perCall);
      if (isFirst) templates.set(perCall, templatesOf(session, perCall));
      const [acquire, release] = templates.get(perCall);
      const name = (names++).toString(36).padStart(namePlaceholder.length, '0');
      const acquired = await send(connection, unaryRpcs.txn, acquire(name));
      const released = await send(connection, unaryRpcs.txn, release(name, readHeaderOf(acquired).revision));
      if (isFirst) assertSucceeded(unaryRpcs.txn.read(released));
    },
  };
}

function send(connection, { path }, frame) {
  return new Promise((resolve, reject) => {
    const chunks = [];
    const stream = connection.request({ ...grpcHeaders, ':path': path });
    stream.on('data', (chunk) => chunks.push(chunk));
    stream.on('error', reject);
    stream.on('end', () => {
      if (chunks.length === 0) reject(new Error(`etcd rejected a request to ${path}`));
      else resolve(Buffer.concat(chunks).subarray(framePrefixBytes));
    });
    stream.end(frame);
  });
}

/** Returns the templates of the requests that acquire and release `count` locks. */
function templatesOf({ key, lease, epoch }, count) {
  const id = `${lease.toString(16)}-1`;
  const holder = { name: `host:${process.pid}`, host: 'host', pid: process.pid, ns: 'conclave' };
  const value = JSON.stringify({ v: 1, holder, since: Date.now(), rule: 'x' });
  const locks = Array.from({ length: count }, (_, i) => `conclave/lock/floor-${namePlaceholder}${i}/`);
  const acquire = (lock) =>
    txn({
      if: [compare.modRevision(key, '=', epoch), compare.createRevision(lock + id, '=', 0n)],
      then: [put(lock + id, value, { lease }), get(prefix(lock), { countOnly: true })],
      else: [get(key)],
    });
  const release = (lock, i) =>
    txn({
      if: [compare.createRevision(lock + id, '=', revisionPlaceholder.value)],
      then: [remove(lock + id), remove(`${key}/ask/${id}${i}`)],
    });
  return [locks.map(acquire), locks.map(release)].map((ops) =>
    templateOf(count === 1 ? ops[0] : txn({ then: ops })),
  );
}

/** Encodes a transaction, and returns a function that copies it and replaces its placeholders. */
function templateOf(op) {
  const frame = toFrame(unaryRpcs.txn, op);
  const [names, revisions] = [offsetsOf(namePlaceholder, frame), offsetsOf(revisionPlaceholder.bytes, frame)];
  return (name, revision = 0n) => {
    const copy = Buffer.from(frame);
    const nameBytes = Buffer.from(name);
    const revisionBytes = revisionPlaceholder.bytes.map(
      (byte, i) => (byte & 128) | Number((revision >> BigInt(7 * i)) & 127n),
    );
    for (const offset of names) copy.set(nameBytes, offset);
    for (const offset of revisions) copy.set(revisionBytes, offset);
    return copy;
  };
}

function offsetsOf(placeholder, frame) {
  const offsets = [];
  for (let at = frame.indexOf(placeholder); at >= 0; at = frame.indexOf(placeholder, at + placeholder.length))
    offsets.push(at);
  return offsets;
}

/** A release succeeds only if its ticket was created, so this checks both templates. */
function assertSucceeded({ succeeded, responses }) {
  assert(succeeded, 'the bare client did not acquire and release its lock');
  for (const response of responses) if (response.kind === 'txn') assertSucceeded(response);
}
