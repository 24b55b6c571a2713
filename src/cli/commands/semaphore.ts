import { waitQueuePrefix } from '../../base/keys.js';
import { hasStoredLimit, limitIn, limitName } from '../../core/wait-queue/rules.js';
import { type Conclave, isConclaveError, type NameOrPath } from '../../index.js';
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

A semaphore has a limited number of permits. Requests are granted in arrival order, each once it fits within its own
--limit and that of every request ahead of it. --resize stores a limit instead. Clients must then omit --limit or pass
the same number. A different limit, or none at all, fails with status 64.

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
        'store a limit instead of running a command; holders keep their permits, and waiters wait until enough are free',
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
        acquire: (wait) =>
          wanted.acquire({ permits, ...wait }).catch(async (error: unknown) => {
            const isMisuse =
              isConclaveError(error, 'CONFLICT') && !(await isGrantable(conclave, place, { permits, limit }));
            throw isMisuse ? usageError(oneLine(error), { cause: error }) : error;
          }),
        holders: async () => (await wanted.inspect()).holders,
      },
      args,
      { ...context, conclave },
    );
  },
});

/** Returns false if the request has no limit or conflicts with the stored limit, so that a retry would not help. */
async function isGrantable(
  { store, namespace }: Conclave,
  place: NameOrPath,
  { permits, limit }: { readonly permits: number; readonly limit: number | undefined },
): Promise<boolean> {
  const { kvs } = await store.get(waitQueuePrefix(namespace, 'semaphore', place) + limitName);
  if (!hasStoredLimit(kvs)) return limit !== undefined;
  const stored = limitIn(kvs);
  return stored !== undefined && permits <= stored && (limit ?? stored) === stored;
}
