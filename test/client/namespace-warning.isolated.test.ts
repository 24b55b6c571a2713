import { expect, it, vi } from 'vitest';
import { connect } from '../../src/index.js';
import { useVirtualClock } from '../support/virtual-clock.js';
import { collectWarnings } from '../support/warnings.js';

useVirtualClock();

it.each([
  ['env\r', '"env\\r"'],
  ['env\r/eu', '"env\\r/eu"'],
  ['env\u007F', '"env\\u007f"'],
  ['eu/\uFEFFenv', '"eu/\\ufeffenv"'],
  ['env\u00A0', '"env\\u00a0"'],
  [' env', '" env"'],
  ['"env"', '"\\"env\\""'],
  ["'env'", `"'env'"`],
])('rejects the namespace %j until it has data, and warns once', async (namespace, shown) => {
  const warnings = collectWarnings();
  await using other = await connect('memory:stray');

  const refusal = connect({ endpoints: 'memory:stray', namespace });
  await expect(refusal).rejects.toThrow(TypeError);
  await expect(refusal).rejects.toThrow(shown);
  expect(warnings).toEqual([]);
  await other.inNamespace(namespace).queue('mails').enqueue('stored');
  await using conclave = await connect({ endpoints: 'memory:stray', namespace });

  expect(await conclave.queue('mails').inspect()).toMatchObject({ ready: 1 });
  expect(warnings).toEqual([expect.stringContaining(shown)]);
});

it('warns at connect about a namespace that has data', async () => {
  const warnings = collectWarnings();
  await using other = await connect('memory:filled');
  await other.store.put('filled\r/key', '');

  await using _ = await connect({ endpoints: 'memory:filled', namespace: 'filled\r' });

  expect(warnings).toEqual([expect.stringContaining('drain its queues first')]);
});

it('warns about the argument of inNamespace through the logger', async () => {
  const logger = { debug: vi.fn(), info: vi.fn(), warn: vi.fn(), error: vi.fn() };
  await using conclave = await connect({ endpoints: 'memory:', logger });

  conclave.inNamespace('stray-tenant\n');

  expect(JSON.stringify(logger.warn.mock.calls)).toContain('stray-tenant');
});

it.each(['shop/eu', "ann's shop", 'läden'])('does not warn about the namespace %j', async (namespace) => {
  const warnings = collectWarnings();

  await using conclave = await connect({ endpoints: 'memory:', namespace });
  await conclave.mutex('"name"\r').acquire();

  expect(warnings).toEqual([]);
});

it('warns about at most 20 namespaces', async () => {
  const warnings = collectWarnings();
  await using conclave = await connect('memory:');

  for (let tenant = 0; tenant < 30; tenant++) conclave.inNamespace(`env\r/${tenant}`);

  expect(warnings.length).toBeLessThanOrEqual(20);
});
