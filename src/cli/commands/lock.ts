import { type Command, command } from '../command.js';
import { usageError } from '../failure.js';
import { childHelp, holding, holdOptions, runHolding, tokenHelp } from '../exec/hold.js';
import { pathOption } from '../args/option.js';
import { nameOf } from '../io/printing.js';

export const lock: Command = command({
  name: 'lock',
  description: `Run a command while holding a lock.

The lock is released as soon as CMD exits.

With several names, conclave holds either all of the locks or none. Processes can list the names in any order without
deadlocking. CONCLAVE_KEY is then the key of one of the locks.

${childHelp}

${tokenHelp}`,
  examples: [
    'conclave lock backup --timeout 1m -- ./backup.sh',
    'conclave lock orders/42 stock/7 -- ./move.sh',
  ],
  operands: ['NAME...'],
  ...holding,
  options: { ...holdOptions, path: pathOption },
  prepare(args) {
    const [places] = args.operands;
    // Without the "--", `conclave lock a make` would hold two locks and never run make.
    if (places.length > 1 && args.child.length === 0) {
      const [name, ...command] = places.map(nameOf);
      throw usageError(`missing "--" before the command. Use: conclave lock ${name} -- ${command.join(' ')}`);
    }
    return args;
  },
  run(conclave, args, context) {
    const [places] = args.operands;
    const [place, ...others] = places;
    const wanted = others.length > 0 ? conclave.multiLock(places) : conclave.mutex(place);
    return runHolding(
      {
        name: places.map(nameOf).join(', '),
        noun: 'lock',
        acquire: (wait) => wanted.acquire(wait),
        // A multi-lock uses the wait queues of the individual mutexes.
        holders: async () => {
          const states = await Promise.all(places.map((each) => conclave.mutex(each).inspect()));
          return states.flatMap(({ holder }) => holder ?? []);
        },
      },
      args,
      context,
    );
  },
});
