import { join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import { connect } from '../../../src/index.js';
import { runCoordinator } from '../../../src/integrations/node-cron/index.js';
import { until } from '../../cli/conclave-program.js';
import { PackedProgram } from '../../project/packed-program.js';
import { root } from '../../project/program.js';
import { Cluster } from '../../support/rig/cluster.js';

/** Returns a NODE_OPTIONS value that sets the wall clock of a process back by `ms`. */
function behindBy(ms: number): string {
  const code = `globalThis.Date = class extends Date {
    constructor(...args) { super(...(args.length > 0 ? args : [Date.now()])); }
    static now() { return super.now() - ${ms}; }
  };`;
  return `--import=data:text/javascript,${encodeURIComponent(code)}`;
}

// guarantees.md: cron-at-most-once
it('replicas with skewed clocks run no occurrence twice, continue after one is killed, and record who ran each', async () => {
  const cluster = await Cluster.start();
  onTestFinished(() => cluster.dispose());
  await using program = new PackedProgram('docs/guide/node-cron.md', cluster.endpoints[0]!, 60_000);
  await program.install(join(root, 'node_modules/node-cron'));
  const replicas = [0, 200, 1_500].map((ms) => program.start({ NODE_OPTIONS: behindBy(ms) }));
  const runs = () =>
    replicas.flatMap(({ stdout, child: { pid } }) =>
      [...stdout.matchAll(/^[a-z ]+(\d{4}-\S+Z)$/gm)].map(([, instant]) => ({ instant, pid })),
    );

  for (const [i, { child, ended }] of replicas.entries()) {
    await until(() => runs().filter(({ pid }) => pid === child.pid).length >= 2, `replica ${i} runs`, 60_000);
    child.kill(i === 0 ? 'SIGKILL' : 'SIGTERM');
    expect((await ended).status).toBe(i === 0 ? null : 0);
  }

  expect(new Set(runs().map(({ instant }) => instant)).size).toBe(runs().length);
  await using conclave = await connect({ endpoints: cluster.endpoints });
  const claims = await runCoordinator(conclave).runs('report');
  for (const { instant, pid } of runs())
    expect(claims.find((claim) => claim.instant === instant)?.holder.name).toMatch(new RegExp(`.:${pid}$`));
}, 300_000);
