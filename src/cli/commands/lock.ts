import type { MutexState } from '../../index.js';
import { type Command, command } from '../command.js';
import { usageError } from '../failure.js';
import { childHelp, holding, holdOptions, runHolding, tokenHelp } from '../exec/hold.js';
import { pathOption } from '../args/option.js';
import { parseDuration } from '../args/option-values.js';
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
  options: {
    ...holdOptions,
    'lock-delay': {
      value: 'DURATION',
      description:
        'time to wait after a holder crashed; every user of the lock must set it (default: no delay)',
      parse: parseDuration,
    },
    path: pathOption,
  },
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
    const { 'lock-delay': lockDelayMs } = args.options;
    const options = lockDelayMs === undefined ? {} : { lockDelayMs };
    const wanted = others.length > 0 ? conclave.multiLock(places, options) : conclave.mutex(place, options);
    // A multi-lock uses the wait queues of the individual mutexes.
    const inspect = (): Promise<MutexState[]> =>
      Promise.all(places.map((each) => conclave.mutex(each, options).inspect()));
    return runHolding(
      {
        name: places.map(nameOf).join(', '),
        noun: 'lock',
        acquire: (wait) => wanted.acquire(wait),
        holders: async () => (await inspect()).flatMap(({ holder }) => holder ?? []),
        isDelayed: async () =>
          lockDelayMs !== undefined && (await inspect()).some(({ lockDelay }) => lockDelay),
      },
      args,
      { ...context, conclave },
    );
  },
});
