import { beforeAll, expect, it } from 'vitest';
import { publicApi } from './public-api.js';

let api = '';
beforeAll(() => {
  api = publicApi();
}, 60_000);

/** A diff of public-api.txt shows a reviewer what changes for users. */
it('public-api.txt matches the public API; `npm run api-report` regenerates it', async () => {
  await expect(api).toMatchFileSnapshot('public-api.txt');
});

it('the report lists names, options, signatures and deprecations, but no internals', () => {
  expect(api).toContain('\ninterface CloseOptions {\n    readonly drainTimeoutMs?: number;\n}\n');
  expect(api).toContain('\n/** @deprecated */\ntype Trip = BarrierRound;\n');
  expect(api).toMatch(/\ntype of class Hold implements AsyncDisposable \{\n {4}readonly key: string;/);
  expect(api).toMatch(/\nclass FailJob extends Error \{[^}]*constructor\(/);
  expect(api).not.toMatch(/#private|protected |private |@hidden/);
});
