import { readFile, stat, writeFile } from 'node:fs/promises';
import { beforeAll, describe, expect, it } from 'vitest';
import { ConflictError } from '../../../src/base/errors.js';
import { Engine } from '../../../src/transport/memory/engine.js';
import { readData } from '../../../src/dev-server/data/read-data.js';
import { put, remove } from '../../../src/store/model/operations.js';
import { ManualRuntime } from '../../support/fixtures/manual-runtime.js';
import { errorMatching } from '../../support/error-matching.js';
import { Files, stateOf } from './files.js';

/** The content of a data file, and the engine's state at each acknowledged file size. */
let content = Buffer.alloc(0);
const acknowledged: { readonly size: number; readonly state: string }[] = [];

beforeAll(async () => {
  await using files = await Files.create();
  const { engine, flushed } = await files.open();
  const steps: (() => void)[] = [
    () => {},
    () => engine.execute('put', put('a', '1')),
    () => engine.execute('leaseGrant', { id: 7n, ttlSeconds: 60 }),
    () => engine.execute('put', put('b', 'with a\nline, and é', { lease: 7n })),
    () => engine.execute('remove', remove('a')),
    () => engine.execute('compact', { revision: 3n, physical: false }),
    () => engine.expireLease(7n),
    () => engine.execute('put', put('c', '\0'.repeat(20))),
  ];
  for (const step of steps) {
    step();
    await flushed();
    acknowledged.push({ size: (await stat(files.path)).size, state: stateOf(engine) });
  }
  content = await readFile(files.path);
});

/** Splits the bytes so that lines start and end within a chunk, at its boundary, and in different chunks. */
function* inChunks(bytes: Buffer): Generator<Buffer> {
  for (let at = 0; at < bytes.length; at += 32) yield bytes.subarray(at, at + 32);
}

/** Returns the state of an engine that is restored from these bytes. */
function stateIn(bytes: Buffer): string {
  const { past } = readData(() => inChunks(bytes), 'dev.data');
  const engine = new Engine({ runtime: new ManualRuntime(), past });
  engine.close();
  return stateOf(engine);
}

const nothing = stateOf(new Engine({ runtime: new ManualRuntime() }));
const acknowledgedAt = (size: number): string =>
  acknowledged.findLast((each) => each.size <= size)?.state ?? nothing;

describe('a truncated file', () => {
  it('restores everything that was acknowledged up to the cut, wherever it was cut', () => {
    for (let size = 0; size <= content.length; size++)
      expect(stateIn(content.subarray(0, size)), `cut after ${size} bytes`).toBe(acknowledgedAt(size));
  });

  it('restores the same state if the missing bytes are replaced by zeros', () => {
    const lastLine = acknowledged.at(-2)!.size;
    for (let size = lastLine; size < content.length; size++) {
      const torn = Buffer.from(content).fill(0, size);
      expect(stateIn(torn), `zeros from ${size} on`).toBe(acknowledgedAt(size));
    }
    const hole = Buffer.from(content).fill(0, lastLine + 5, lastLine + 10);
    expect(stateIn(hole)).toBe(acknowledged.at(-2)!.state);
  });

  it('drops the partial last line and remains writable', async () => {
    await using files = await Files.create();
    for (const { size } of acknowledged.slice(-2)) {
      await writeFile(files.path, content.subarray(0, size + 3));
      const first = await files.open();
      expect(stateOf(first.engine)).toBe(acknowledgedAt(size));
      first.engine.execute('put', put('later', '1'));
      const state = stateOf(first.engine);
      await first.close();
      const second = await files.open();
      expect(stateOf(second.engine)).toBe(state);
      await second.close();
    }
  });
});

describe('a file that is corrupt before its last line', () => {
  it('is rejected with the offset, whichever byte is corrupt', () => {
    const end = acknowledged.at(-2)!.size;
    for (let at = 30; at < end; at++) {
      const damaged = Buffer.from(content);
      damaged[at]! ^= 1;
      expect(() => stateIn(damaged), `byte ${at}`).toThrow(
        errorMatching(ConflictError, /dev.data.*head -c \d+/),
      );
    }
  });

  it('is rejected if the corruption looks like a torn write', () => {
    const damaged = Buffer.from(content).fill(0, acknowledged[2]!.size + 5, acknowledged[2]!.size + 10);
    expect(() => stateIn(damaged)).toThrow(errorMatching(ConflictError, `head -c ${acknowledged[2]!.size} `));
  });

  it('leaves no timer of the leases before that line', () => {
    const runtime = new ManualRuntime();
    const damaged = Buffer.from(content).fill('x', acknowledged[3]!.size, acknowledged[3]!.size + 1);
    const { past } = readData(() => [damaged], 'dev.data');
    expect(() => new Engine({ runtime, past })).toThrow(ConflictError);
    expect(runtime.pendingTimers).toBe(0);
  });

  it('is rejected and left unchanged if a line is missing or duplicated', async () => {
    await using files = await Files.create();
    const lines = content.toString('latin1').split('\n');
    for (const changed of [lines.toSpliced(3, 1), lines.toSpliced(3, 0, lines[3]!)]) {
      const text = changed.join('\n');
      await writeFile(files.path, text, 'latin1');
      await expect(files.open()).rejects.toThrow(errorMatching(ConflictError, /head -c \d+/));
      expect(await readFile(files.path, 'latin1')).toBe(text);
    }
  });
});
