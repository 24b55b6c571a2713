import { type Hold, isConclaveError, type Semaphore, type WaitOptions } from '../../index.js';
import { type Command, command } from '../command.js';
import { exitStatus, oneLine, usageError } from '../failure.js';
import { childHelp, holding, holdOptions, runHolding, sharedTokenHelp } from '../exec/hold.js';
import { defined, pathOfLine } from '../args/option.js';
import { parseCount } from '../args/option-values.js';
import { nameOf } from '../io/printing.js';

export const semaphore: Command = command({
  name: 'semaphore',
  description: `Run a command while holding permits.

There is a limited number of permits. The first program that names a --limit stores it. Later ones name the same or
none, and are refused with 64 if they name another. First come, first served.

${childHelp}

${sharedTokenHelp}`,
  examples: [
    'conclave semaphore downloads --limit 3 -- ./download.sh',
    'conclave semaphore downloads --resize 5',
  ],
  operands: ['NAME'],
  ...holding,
  options: {
    permits: { value: 'N', description: 'how many to take', parse: parseCount, default: '1' },
    limit: { value: 'N', description: 'how many there are', parse: parseCount },
    resize: {
      value: 'N',
      description:
        'run nothing, but change how many there are. Takes no permit back: if more are taken, others wait until enough are free',
      parse: parseCount,
      excludes: ['permits', 'limit', 'ttl', 'timeout', 'try'],
    },
    ...holdOptions,
    path: pathOfLine,
  },
  prepare(args) {
    const { permits, limit = Infinity, resize } = args.options;
    if (permits > limit) throw usageError(`--permits ${permits} of --limit ${limit} would never be free`);
    if (resize !== undefined && args.child.length > 0) throw usageError('--resize runs no command');
    return args;
  },
  async run(conclave, args, context) {
    const [place] = args.operands;
    const { permits, limit, resize } = args.options;
    if (resize !== undefined) {
      await conclave.semaphore(place).resize(resize);
      return exitStatus.ok;
    }
    const wanted = conclave.semaphore(place, defined({ limit }));
    return runHolding(
      {
        name: nameOf(place),
        noun: 'permit',
        acquire: (wait) => acquire(wanted, { permits, ...wait }, limit),
        holders: async () => (await wanted.inspect()).holders,
      },
      args,
      context,
    );
  },
});

/**
 * @throws Failure with a usage error if the stored limit is missing or conflicts with the request, since a
 *   retry would not help
 */
async function acquire(
  semaphore: Semaphore,
  options: WaitOptions & { readonly permits: number },
  limit: number | undefined,
): Promise<Hold> {
  try {
    return await semaphore.acquire(options);
  } catch (error) {
    if (!isConclaveError(error, 'CONFLICT')) throw error;
    const { limit: stored } = await semaphore.inspect();
    const isAgreed = stored !== undefined && options.permits <= stored && (limit ?? stored) === stored;
    throw isAgreed ? error : usageError(oneLine(error), { cause: error });
  }
}
