import { type Hold, isConclaveError, type Semaphore, type WaitOptions } from '../../index.js';
import { type Command, command } from '../command.js';
import { exitStatus, oneLine, usageError } from '../failure.js';
import { childHelp, holding, holdOptions, runHolding, sharedTokenHelp } from '../exec/hold.js';
import { defined, pathOption } from '../args/option.js';
import { parseCount } from '../args/option-values.js';
import { warnIfUnknown } from '../hints/unknown-resource.js';
import { nameOf } from '../io/printing.js';

export const semaphore: Command = command({
  name: 'semaphore',
  description: `Run a command while holding semaphore permits.

A semaphore has a limited number of permits. The first client that passes --limit stores the limit. Later clients must
pass the same limit or omit it; a different limit fails with status 64. Requests are granted in arrival order.

${childHelp}

${sharedTokenHelp}`,
  examples: [
    'conclave semaphore downloads --limit 3 -- ./download.sh',
    'conclave semaphore downloads --resize 5',
  ],
  operands: ['NAME'],
  ...holding,
  options: {
    permits: { value: 'N', description: 'number of permits to acquire', parse: parseCount, default: '1' },
    limit: { value: 'N', description: 'total number of permits', parse: parseCount },
    resize: {
      value: 'N',
      description:
        'change the limit instead of running a command; holders keep their permits, and waiters wait until enough are free',
      parse: parseCount,
      excludes: ['permits', 'limit', 'ttl', 'timeout', 'try'],
    },
    ...holdOptions,
    path: pathOption,
  },
  prepare(args) {
    const { permits, limit = Infinity, resize } = args.options;
    if (permits > limit)
      throw usageError(`--permits ${permits} exceeds --limit ${limit} and could never be acquired`);
    if (resize !== undefined && args.child.length > 0)
      throw usageError('--resize cannot be used with a command');
    return args;
  },
  async run(conclave, args, context) {
    const [place] = args.operands;
    const { permits, limit, resize } = args.options;
    if (resize !== undefined) {
      await warnIfUnknown(conclave, { kind: 'semaphore', place });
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
      { ...context, conclave },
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
