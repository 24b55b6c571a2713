import { type Command, command } from '../command.js';
import { usageError } from '../failure.js';
import { childHelp, holding, holdOptions, runHolding, sharedTokenHelp } from '../exec/hold.js';
import { pathOfLine } from '../args/option.js';
import { nameOf } from '../io/printing.js';

export const rwlock: Command = command({
  name: 'rwlock',
  description: `Run a command as a reader, or as the only writer.

Readers hold the lock together; a writer holds it alone. First come, first served.

${childHelp}

${sharedTokenHelp} The token of a writer is larger than that of every holder before it.`,
  examples: [
    'conclave rwlock catalog --read -- ./search.sh',
    'conclave rwlock catalog --write --timeout 1m -- ./import.sh',
  ],
  operands: ['NAME'],
  ...holding,
  options: {
    read: { description: 'hold it together with other readers', excludes: ['write'] },
    write: { description: 'hold it alone' },
    ...holdOptions,
    path: pathOfLine,
  },
  prepare(args) {
    const { read, write } = args.options;
    if (!read && !write) throw usageError('say whether to read or to write: --read or --write');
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
      context,
    );
  },
});
