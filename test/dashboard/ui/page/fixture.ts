import type { Locator, Page } from 'playwright-core';
import { afterAll, afterEach, beforeAll, beforeEach, expect } from 'vitest';
import { Chromium, type WindowOptions } from './browser.js';
import { FakeServer } from './fake-server.js';

export interface Dashboard {
  readonly browser: Chromium;
  readonly server: FakeServer;
  /** Opens the dashboard at a URL fragment. */
  open(hash?: string, options?: WindowOptions): Promise<Page>;
}

/** Provides a browser for the test file and a fake server for each test. Console output fails the test. */
export function dashboard(): Dashboard {
  let browser: Chromium;
  let server: FakeServer;
  beforeAll(async () => {
    browser = await Chromium.launch();
  });
  afterAll(() => browser[Symbol.asyncDispose]());
  beforeEach(async () => {
    server = await FakeServer.start();
  });
  afterEach(async () => {
    await server.close();
    expect(browser.errors.splice(0)).toEqual([]);
  });
  return {
    get browser() {
      return browser;
    },
    get server() {
      return server;
    },
    open: (hash = '', options) => browser.open(server.url + hash, options),
  };
}

export const headingButton = '.heading button';
export const confirmButton = 'dialog [type=submit]';
export const nextPage = 'nav.pagination a[href*="after="]';

/** The windows in which every page must be readable. */
export const windows: readonly (readonly [string, WindowOptions])[] = [
  ['a narrow window', { width: 360, height: 700 }],
  ['a window at 200% zoom', { width: 640, height: 400 }],
  ['dark mode', { colorScheme: 'dark' }],
];

/** Locates the table row whose header matches `name`. */
export function row(page: Page, name: string): Locator {
  return page.getByRole('row').filter({ has: page.getByRole('rowheader', { name }) });
}

/**
 * Waits until Preact has run its effects. Preact runs them from a timer after the next frame, and this
 * function schedules the same kind of timer later.
 */
export function effectsHaveRun(page: Page): Promise<void> {
  return page.evaluate(
    () => new Promise<void>((resolve) => requestAnimationFrame(() => setTimeout(resolve))),
  );
}

/** Returns the horizontal overflow of the page in pixels. */
export function overflow(page: Page): Promise<number> {
  return page.evaluate(() => document.documentElement.scrollWidth - innerWidth);
}

/** Returns the text with a contrast ratio below 4.5 (WCAG AA). */
export function lowContrastText(page: Page): Promise<string[]> {
  return page.evaluate(findLowContrastText);
}

/** Runs in the browser. */
function findLowContrastText(): string[] {
  const context = document.createElement('canvas').getContext('2d', { willReadFrequently: true })!;
  const luminance = (color: string): number => {
    context.fillStyle = color;
    context.fillRect(0, 0, 1, 1);
    const [red = 0, green = 0, blue = 0] = [...context.getImageData(0, 0, 1, 1).data].map((value) => {
      const part = value / 255;
      return part <= 0.04045 ? part / 12.92 : ((part + 0.055) / 1.055) ** 2.4;
    });
    return 0.2126 * red + 0.7152 * green + 0.0722 * blue;
  };
  const backgroundOf = (element: Element): string => {
    const { backgroundColor } = getComputedStyle(element);
    if (backgroundColor !== 'rgba(0, 0, 0, 0)') return backgroundColor;
    return element.parentElement ? backgroundOf(element.parentElement) : 'white';
  };
  return [...document.querySelectorAll('#app *')].flatMap((element) => {
    const text = [...element.childNodes]
      .filter((node) => node.nodeType === 3)
      .map((node) => node.textContent);
    if (text.join('').trim() === '') return [];
    const [dark = 0, light = 0] = [getComputedStyle(element).color, backgroundOf(element)]
      .map(luminance)
      .sort((a, b) => a - b);
    return (light + 0.05) / (dark + 0.05) < 4.5 ? [text.join('')] : [];
  });
}
