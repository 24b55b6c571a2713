import { type Command, command } from '../command.js';
import { usageError } from '../failure.js';
import { childHelp, holding, holdOptions, runHolding, sharedTokenHelp } from '../exec/hold.js';
import { pathOption } from '../args/option.js';
import { nameOf } from '../io/printing.js';

export const rwlock: Command = command({
  name: 'rwlock',
  description: `Run a command while holding a read or write lock.

Readers share the lock, and a writer holds it exclusively. Requests are granted in arrival order.

${childHelp}

${sharedTokenHelp} A writer's token is higher than the token of every earlier holder.`,
  examples: [
    'conclave rwlock catalog --read -- ./search.sh',
    'conclave rwlock catalog --write --timeout 1m -- ./import.sh',
  ],
  operands: ['NAME'],
  ...holding,
  options: {
    read: { description: 'acquire a shared read lock', excludes: ['write'] },
    write: { description: 'acquire the exclusive write lock' },
    ...holdOptions,
    path: pathOption,
  },
  prepare(args) {
    const { read, write } = args.options;
    if (!read && !write) throw usageError('either --read or --write is required');
    return args;
  },
  run(conclave, args, context) {
    const [place] = args.operands;
    const lock = conclave.rwLock(place);
    return runHolding(
      {
        name: nameOf(place),
        noun: 'lock',
        acquire: (wait) => lock[args.options.read ? 'read' : 'write'].acquire(wait),
        holders: async () => (await lock.inspect()).holders,
      },
      args,
      { ...context, conclave },
    );
  },
});
