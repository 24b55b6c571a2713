import type { Locator, Page } from 'playwright-core';
import { expect, it } from 'vitest';
import type { History } from '../../../../../src/dashboard/overview/views.js';
import { dashboard, overflow } from '../fixture.js';
import { history, queuePage } from './samples.js';

const ui = dashboard();
const accent = { light: '15,107,92', dark: '92,196,174' };

function show(data: History): void {
  ui.server.show(() => queuePage({ history: data }));
}

function open(data: History): Promise<Page> {
  show(data);
  return ui.open('#/queue/shop/mails?state=ready');
}

function captions(page: Page): Promise<string[]> {
  return page.locator('.chart-value').allInnerTexts();
}

function throughput(page: Page): Locator {
  return page.getByRole('img', { name: 'Throughput' });
}

/** Returns, for each fifth of the throughput chart, whether it has an opaque pixel of the color `rgb`. */
function drawnFifths(page: Page, rgb: string): Promise<boolean[]> {
  return throughput(page)
    .locator('canvas')
    .evaluate((canvas: HTMLCanvasElement, color) => {
      const { width, height } = canvas;
      const copy = new OffscreenCanvas(width, height).getContext('2d')!;
      copy.drawImage(canvas, 0, 0);
      const { data } = copy.getImageData(0, 0, width, height);
      const fifths = [false, false, false, false, false];
      for (let i = 0; i < data.length; i += 4)
        if (data.slice(i, i + 4).join() === `${color},255`)
          fifths[Math.floor((5 * ((i / 4) % width)) / width)] = true;
      return fifths;
    }, rgb);
}

it('shows the current values as text, and updates them', async () => {
  const page = await open(history({ completed: [10, 1_234.4], failed: [0, 0.25], backlog: [7, 9] }));
  await expect.poll(() => captions(page)).toEqual(['1,234 jobs/min', '0.3 attempts/min', '9 jobs']);

  show(history({ completed: [10, 20, null], backlog: [7, 9, 11] }));
  await expect.poll(() => captions(page)).toEqual(['no data', 'no data', '11 jobs']);
});

it('averages rates over a minute, but not the backlog', async () => {
  const values = [900, 60, null, 0];
  const page = await open(history({ completed: values, failed: values, backlog: values, stepMs: 20_000 }));
  await expect.poll(() => captions(page)).toEqual(['30 jobs/min', '30 attempts/min', '0 jobs']);
});

it('describes each chart for screen readers', async () => {
  const page = await open(history({ completed: [10, null, 50] }));
  expect(await throughput(page).getAttribute('aria-label')).toMatch(
    /3 m.*minimum 10, average 30, maximum 50/,
  );
});

it('shows the values of all charts at the time under the pointer', async () => {
  const page = await open(history({ completed: [10, 20, 30], failed: [1, 2, 3], backlog: [7, 8, 9] }));
  await throughput(page).hover();
  await expect
    .poll(async () => (await captions(page)).join())
    .toMatch(/^20 jobs\/min at (\d\d:\d\d:\d\d),2 attempts\/min at \1,8 jobs at \1$/);

  await page.mouse.move(1, 1);
  await expect.poll(() => captions(page)).toEqual(['30 jobs/min', '3 attempts/min', '9 jobs']);
});

it.each([[[]], [[null, 5]]])(
  'reports that it is collecting data for %j, and then draws',
  async (completed) => {
    const page = await open(history({ completed }));
    await expect.poll(() => page.getByText('Collecting data').count()).toBe(3);

    show(history({ completed: [5, 5, 5] }));
    await expect.poll(() => drawnFifths(page, accent.light)).not.toContain(false);
    expect(await page.getByText('Collecting data').count()).toBe(0);
  },
);

it('leaves a gap for the time that was not observed, and draws a single point within a gap', async () => {
  const page = await open(history({ completed: [5, 5, null, null, null, 5, 5] }));
  await expect.poll(() => drawnFifths(page, accent.light)).toEqual([true, true, false, false, true]);

  show(history({ completed: [5, 5, null, 5, null, 5, 5] }));
  await expect.poll(async () => (await drawnFifths(page, accent.light))[2]).toBe(true);
});

it('redraws when the color scheme changes', async () => {
  const page = await open(history({ completed: [5, 5, 5] }));
  await expect.poll(() => drawnFifths(page, accent.light)).toContain(true);
  await page.emulateMedia({ colorScheme: 'dark' });
  await expect.poll(() => drawnFifths(page, accent.dark)).toContain(true);
});

it('follows the width of the window', async () => {
  const page = await open(history({ completed: [5, 5, 5] }));
  const excess = (): Promise<number> =>
    throughput(page).evaluate((plot) => plot.querySelector('canvas')!.clientWidth - plot.clientWidth);
  for (const width of [1_280, 360, 1_500]) {
    await page.setViewportSize({ width, height: 700 });
    await expect.poll(excess).toBe(0);
    expect(await overflow(page)).toBe(0);
  }
});
