import type { Overview } from '../../../dashboard/overview/overview.js';
import type { View } from '../../../dashboard/overview/views.js';
import { type Command, command, type Context } from '../../command.js';
import { exitStatus } from '../../failure.js';
import { onlyNamespaces } from '../../args/option.js';
import { Screen } from '../../io/screen.js';
import { type HomeView, reportOf, type Viewport } from './report.js';

export const status: Command = command({
  name: 'status',
  description: `Show problems and the busiest resources.

Lists root causes first, each with its consequences and a recommended action. Then lists the busiest locks, queues,
elections, groups, closed gates, barriers and rate limiters, across all namespaces. A user who cannot read the entire
keyspace sees only the namespace given by --namespace. On a terminal, the report is shortened to fit one screen.`,
  examples: ['conclave status', 'conclave status --watch', 'conclave status --only billing,shop --json'],
  operands: [],
  options: {
    only: onlyNamespaces,
    watch: { description: 'keep updating until SIGINT or SIGTERM, even while etcd is unavailable' },
  },
  statuses: { 1: 'a critical problem is blocking work (warnings exit with 0)' },
  async run(conclave, { options }, context) {
    const { openOverview } = await import('../../../dashboard/overview/open-overview.js');
    const namespaces = options.only;
    await using overview = openOverview(conclave, namespaces && { namespaces });
    return await (options.watch ? watch(overview, context) : printOnce(overview, context));
  },
});

async function printOnce(overview: Overview, { print }: Context): Promise<number> {
  const home = homeIn(await overview.read({ view: 'home' }));
  print(home, ...reportOf(home, Date.now(), viewport()));
  const { store, problems } = home.summary;
  if (!store.isAnswering) return store.isRejected ? exitStatus.denied : exitStatus.unavailable;
  return problems.some(({ severity }) => severity === 'critical') ? exitStatus.problemFound : exitStatus.ok;
}

/** Redraws the report in place on a terminal. Otherwise prints a new report for each change. */
async function watch(overview: Overview, { isJson, print, signals }: Context): Promise<number> {
  const screen = process.stdout.isTTY && !isJson ? new Screen(process.stdout) : undefined;
  let home: HomeView | undefined;
  const draw = (): void => {
    if (home) screen?.show(reportOf(home, Date.now(), viewport()));
  };
  // Ages advance between changes. The timer also keeps the process alive while etcd is unavailable.
  using _ticker = setInterval(draw, 1_000);
  await signals.untilStopped(async (signal) => {
    for await (const view of overview.watch({ view: 'home' }, signal)) {
      home = homeIn(view);
      if (screen) draw();
      else print(home, ...reportOf(home, Date.now(), viewport()), '');
    }
  });
  return exitStatus.ok;
}

function homeIn(view: View): HomeView {
  if (view.view !== 'home') throw new Error(`expected the home view, got ${view.view}`);
  return view;
}

/** Returns the space that a `Screen` can use. Some terminals do not know their size and report 0. */
function viewport(): Viewport {
  const { isTTY, columns, rows } = process.stdout;
  if (!isTTY) return { width: Infinity, height: Infinity };
  return { width: (columns > 0 ? columns : 80) - 1, height: (rows > 0 ? rows : 24) - 2 };
}
