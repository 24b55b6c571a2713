import { existsSync } from 'node:fs';
import { delimiter, join } from 'node:path';
import { type Browser, chromium, type Page } from 'playwright-core';
import { guardMs } from '../../../support/rig/timeouts.js';

export interface WindowOptions {
  readonly width?: number;
  readonly height?: number;
  readonly colorScheme?: 'light' | 'dark';
}

/**
 * A browser window that the tests of a file use sequentially, because opening a new one takes longer than
 * most tests.
 */
export class Chromium implements AsyncDisposable {
  /** The page errors and console messages, including Content Security Policy violations. */
  readonly errors: string[] = [];
  readonly #browser: Browser;
  readonly #page: Page;

  private constructor(browser: Browser, page: Page) {
    this.#browser = browser;
    this.#page = page;
    page.setDefaultTimeout(guardMs);
    page.on('pageerror', (error) => this.errors.push(String(error)));
    page.on('console', (message) => {
      // The tests cause unreachable servers and error responses on purpose.
      if (!message.text().startsWith('Failed to load resource')) this.errors.push(message.text());
    });
  }

  static async launch(): Promise<Chromium> {
    const browser = await chromium.launch({ executablePath: executablePath(), args: ['--disable-quic'] });
    // The tests of a TLS proxy issue their own certificates.
    return new Chromium(browser, await browser.newPage({ ignoreHTTPSErrors: true }));
  }

  async open(
    url: string,
    { width = 1280, height = 800, colorScheme = 'light' }: WindowOptions = {},
  ): Promise<Page> {
    await this.#page.goto('about:blank');
    await this.#page.setViewportSize({ width, height });
    await this.#page.emulateMedia({ colorScheme });
    await this.#page.goto(url);
    return this.#page;
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.#browser.close();
  }
}

function executablePath(): string {
  const named = process.env['CHROMIUM'];
  const candidates = (process.env['PATH'] ?? '').split(delimiter).map((folder) => join(folder, 'chromium'));
  const found = named ?? candidates.find((path) => existsSync(path));
  if (found === undefined) throw new Error('Chromium was not found. Run node scripts/ensure-chromium.js');
  return found;
}
