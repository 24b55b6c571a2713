import { mkdtempDisposableSync } from 'node:fs';
import { createRequire } from 'node:module';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type * as library from '../../../src/index.js';
import type * as outbox from '../../../src/integrations/outbox/index.js';
import { root, run } from '../program.js';

/** Release 0.5.0. */
const commit = '6043595';

export const buildTimeoutMs = 300_000;

/** The exports of 0.5, with the types of the current source. */
export interface Release {
  readonly connect: typeof library.connect;
  readonly relayOutbox: typeof outbox.relayOutbox;
}

/** Builds 0.5 from the history of this clone, with its own dependencies, in a folder that `resources` removes. */
export async function buildRelease(resources: AsyncDisposableStack): Promise<Release> {
  const { path: cwd } = resources.use(mkdtempDisposableSync(join(tmpdir(), 'conclave-release-')));
  await run('git', ['clone', '--quiet', '--no-checkout', root, '.'], { cwd });
  await run('git', ['checkout', '--quiet', '--detach', commit], { cwd });
  await run('npm', ['ci', '--include=dev', '--prefer-offline', '--no-audit', '--no-fund'], {
    cwd,
    timeoutMs: buildTimeoutMs,
  }); // builds, too
  const require = createRequire(join(cwd, 'package.json'));
  const { connect } = require('conclave') as typeof library;
  const { relayOutbox } = require('conclave/outbox') as typeof outbox;
  return { connect, relayOutbox };
}
