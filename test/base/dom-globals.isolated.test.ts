// Imitates what jsdom and happy-dom do to the globals. test/project/runtimes runs the real environments.
import { pathToFileURL } from 'node:url';
import { runInNewContext } from 'node:vm';
import { afterEach, expect, it, vi } from 'vitest';
import { pathText } from '../../src/base/addresses.js';
import { toBytes, toText } from '../../src/base/bytes.js';

afterEach(() => void vi.unstubAllGlobals());

it('accepts a Buffer if Uint8Array is from another realm', () => {
  vi.stubGlobal('Uint8Array', runInNewContext('Uint8Array'));

  expect(toText(toBytes(Buffer.from('key')))).toBe('key');
});

it("accepts Node's URL if the global class is another one", () => {
  vi.stubGlobal('URL', class extends URL {});

  expect(pathText(pathToFileURL(process.cwd()))).toBe(process.cwd());
});

it("creates a signal that is not one of Node's event targets", async () => {
  vi.stubGlobal(
    'AbortController',
    class {
      readonly signal = { aborted: false };
    },
  );
  const { Cancellation } = await import('../../src/base/cancellation.js');

  expect(new Cancellation().signal).toEqual({ aborted: false });
});
