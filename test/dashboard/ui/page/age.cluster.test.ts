import { expect, it } from 'vitest';
import { dashboard, effectsHaveRun } from './fixture.js';
import * as sample from './sample-views.js';

const ui = dashboard();

it('does not add the time in which the server was silent to the ages that it freezes', async () => {
  const { clock } = await ui.browser.open('about:blank');
  await clock.install();
  ui.server.show(() => sample.home({ locks: sample.pageOf(sample.lock('a', [sample.ticket('api-7', 20)])) }));
  const page = await ui.open();
  const age = async (): Promise<number> => Number.parseInt(await page.locator('tbody time').innerText());
  const before = await age();
  await effectsHaveRun(page);
  await page.route('**/live?*', (route) => route.abort());

  await clock.fastForward(10_000);
  await page.getByText('server has been unreachable').waitFor();
  await clock.runFor(1_000);

  expect(await age()).toBeLessThan(before + 9);
});
