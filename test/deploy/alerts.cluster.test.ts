import { spawnSync } from 'node:child_process';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { beforeEach, expect, it } from 'vitest';

import { Copy } from './copy.js';
import { documentedBlock } from './readme.js';
import { incidents } from './incidents.js';

beforeEach((context) => {
  if (spawnSync('promtool', ['--version']).status !== 0) context.skip('needs promtool');
});

/** Returns a promtool test that exactly these alerts fire at that minute. */
function firing(minute: number, ...alerts: readonly string[]): object {
  return {
    expr: 'count by (alertname) (ALERTS{alertstate="firing"})',
    eval_time: `${minute}m`,
    exp_samples: alerts.map((name) => ({ labels: `{alertname="${name}"}`, value: 1 })),
  };
}

it.each(incidents)(
  'only $alert fires, and then clears, if $when',
  async ({ alert, series, fires, clears }) => {
    using copy = Copy.create();
    const input = Object.entries({ conclave_up: `1x${clears}`, ...series });
    const test = {
      interval: '1m',
      input_series: input.map(([name, values]) => ({ series: name, values })),
      // Prometheus 3 excludes the start of a range, so it can be one minute earlier than Prometheus 2.
      promql_expr_test: [firing(fires - 2), firing(fires, alert), firing(clears - 2, alert), firing(clears)],
    };
    const file = { rule_files: ['monitoring/alerts.yml'], tests: [test] };
    writeFileSync(join(copy.folder, 'test.json'), JSON.stringify(file));

    expect(await copy.run('promtool test rules test.json')).toContain('SUCCESS');
  },
);

it('prometheus.yml finds the token that the README creates, and git ignores it', async () => {
  using copy = Copy.create();
  await copy.run('kubectl() { :; }', documentedBlock('commands: ui'));

  expect(await copy.run('promtool check config monitoring/prometheus.yml')).toContain('SUCCESS');
  expect(await copy.run('git init --quiet', 'git status --short --untracked-files')).not.toContain('token');
});
