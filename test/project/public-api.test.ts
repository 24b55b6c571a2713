import { expect, it } from 'vitest';
import { publicApi } from './public-api.js';

/** A diff of public-api.txt shows a reviewer what changes for users. */
it('public-api.txt matches the public API; `npm run api-report` regenerates it', async () => {
  await expect(publicApi()).toMatchFileSnapshot('public-api.txt');
}, 60_000);
