import { hostname } from 'node:os';
import type { Election } from '../../index.js';
import { type Command, command, type Context } from '../command.js';
import { exitStatus, usageError } from '../failure.js';
import { childHelp, holding, holdOptions, runHolding, tokenHelp } from '../exec/hold.js';
import { defined, pathOption } from '../args/option.js';
import { unexpected } from '../args/option-values.js';
import { nameOf } from '../io/printing.js';

export const elect: Command = command({
  name: 'elect',
  description: `Run a command as leader, or observe an election.

Starts CMD when this process becomes the leader, and resigns when CMD exits. VALUE is published to observers, and
defaults to the host name and process ID.

${childHelp}

${tokenHelp}`,
  examples: [
    'conclave elect scheduler "$(hostname)" -- ./scheduler.sh',
    'conclave elect scheduler --observe',
  ],
  operands: ['NAME', '[VALUE]'],
  ...holding,
  options: {
    priority: {
      value: 'N',
      description:
        'go ahead of waiting candidates with a lower priority; never preempts the leader (default 0)',
      parse: parsePriority,
      excludes: ['path'], // other programs would not give way
    },
    observe: {
      description:
        'print the leader and its changes until SIGINT or SIGTERM; --json prints { leader, revision }, where leader is null if there is none',
      excludes: ['priority', 'ttl', 'timeout', 'try'],
    },
    ...holdOptions,
    path: pathOption,
  },
  prepare(args) {
    if (args.options.observe && args.child.length > 0)
      throw usageError('--observe cannot be used with a command');
    if (args.options.observe && args.operands[1] !== undefined)
      throw usageError('--observe cannot be used with VALUE');
    return args;
  },
  async run(conclave, args, context) {
    const [place, value = `${hostname()}:${process.pid}`] = args.operands;
    const { priority, observe } = args.options;
    const election = conclave.election(place);
    if (observe) {
      await printLeaders(election, context);
      return exitStatus.ok;
    }
    return runHolding(
      {
        name: nameOf(place),
        noun: 'leadership',
        acquire: (wait) => election.campaign(value, { ...wait, ...defined({ priority }) }),
        holders: async () => (await election.candidates()).slice(0, 1),
      },
      args,
      { ...context, conclave },
    );
  },
});

function parsePriority(text: string, option: string): number {
  const priority = /^[+-]?(\d+|\d*\.\d+)$/.test(text) ? Number(text) : NaN;
  if (Number.isFinite(priority)) return priority;
  throw unexpected(option, 'a number', text);
}

async function printLeaders(election: Election, { signals, print }: Context): Promise<void> {
  await signals.untilStopped(async (signal) => {
    for await (const { leader, revision } of election.observe({ signal })) {
      const line = leader ? `${leader.value}  (token ${leader.fencingToken}, ${leader.key})` : 'no leader';
      print({ leader: leader ?? null, revision }, line);
    }
  });
}
