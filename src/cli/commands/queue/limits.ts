import { exactDurationText } from '../../../base/format.js';
import type { PauseInfo, StoredLimits } from '../../../index.js';
import { parseCount, parseLongDuration, parseRate, parseTime } from '../../args/option-values.js';
import { defined } from '../../args/option.js';
import { type Command, command, type Context } from '../../command.js';
import { usageError } from '../../failure.js';
import { warnIfUnknown } from '../../hints/unknown-resource.js';
import { printJson, printTable, warn } from '../../io/printing.js';
import { groupOption } from './group-option.js';

export const queuePause: Command = command({
  name: 'queue pause',
  description: `Pause a queue or one of its groups.

Workers stop claiming jobs until you run "conclave queue resume", or until the given time. Running jobs continue. A
longer pause is never shortened.`,
  examples: ['conclave queue pause mails', 'conclave queue pause mails --group acme --for 10m'],
  operands: ['NAME'],
  options: {
    group: groupOption('pause only this group'),
    for: {
      value: 'DURATION',
      description: 'resume after this duration',
      parse: parseLongDuration,
      excludes: ['until'],
    },
    until: { value: 'TIME', description: 'resume at this time, such as 2030-01-31T09:00Z', parse: parseTime },
  },
  prepare({ operands: [name], options: { group, for: forMs, until } }) {
    if (forMs === 0)
      throw usageError('--for must be greater than 0. To end a pause, use conclave queue resume');
    if (until && until.getTime() <= Date.now())
      throw usageError(`--until: ${until.toISOString()} is in the past. Pass a later time`);
    return { name, scope: defined({ group }), end: defined({ forMs, until }) };
  },
  async run(conclave, { name, scope, end }, { print }) {
    const queue = conclave.queue(name);
    await warnIfUnknown(conclave, { kind: 'queue', name, ...scope, needsJobs: true });
    await queue.pause({ ...scope, ...end });
    // An earlier pause may last longer than this one.
    const { paused } = (end.forMs ?? end.until) ? await queue.limits(scope) : {};
    print(
      { name, ...scope, isPaused: true, until: paused?.until },
      paused ? `paused ${endOf(paused)}` : 'paused',
    );
  },
});

export const queueResume: Command = command({
  name: 'queue resume',
  description: `Resume a paused queue or group.

Resuming a queue does not resume its groups. "conclave queue limits" lists the paused groups.`,
  examples: ['conclave queue resume mails', 'conclave queue resume mails --group acme'],
  operands: ['NAME'],
  options: { group: groupOption('resume this group instead of the queue') },
  async run(conclave, { operands: [name], options: { group } }, { print }) {
    const queue = conclave.queue(name);
    await warnIfUnknown(conclave, { kind: 'queue', name, group });
    await queue.resume(defined({ group }));
    print({ name, group, isPaused: false }, 'resumed');
    if (group !== undefined && (await queue.limits()).paused)
      warn(`queue ${JSON.stringify(name)} is still paused. To resume it, omit --group`);
  },
});

export const queueLimits: Command = command({
  name: 'queue limits',
  description: `Show the stored limits of a queue and its groups.

Lists the queue, and each group that has a stored limit or is paused. "default" means that the workers apply the value
in their code.`,
  examples: ['conclave queue limits mails', 'conclave queue limits mails --group acme --json'],
  operands: ['NAME'],
  options: { group: groupOption('show only this group') },
  async run(conclave, { operands: [name], options: { group } }, context) {
    const queue = conclave.queue(name);
    const own = { group, ...(await queue.limits(defined({ group }))) };
    printLimits(name, group === undefined ? [own, ...(await queue.groupLimits())] : [own], context);
  },
});

const countOrDefault = orDefault(parseCount);
const rateOrDefault = orDefault(parseRate);

export const queueSetLimits: Command = command({
  name: 'queue set-limits',
  description: `Set or remove the limits of a queue or group.

A stored limit replaces the value in the workers' code, without a restart. The value "default" removes it, and an
omitted limit stays as it is. Lowering a limit stops no running job.`,
  examples: [
    'conclave queue set-limits mails --group acme --concurrency 4 --rate 100/1m',
    'conclave queue set-limits mails --rate default',
  ],
  operands: ['NAME'],
  options: {
    group: groupOption('limit this group instead of the queue'),
    concurrency: {
      value: 'N',
      description: 'maximum number of running jobs across all workers, or default',
      parse: countOrDefault,
    },
    rate: {
      value: 'RATE',
      description: 'maximum number of starts per duration, such as 100/1m, or default',
      parse: rateOrDefault,
    },
  },
  prepare(args) {
    if (args.options.concurrency !== undefined || args.options.rate !== undefined) return args;
    throw usageError('missing --concurrency or --rate. To remove a stored limit, pass the value "default"');
  },
  async run(conclave, { operands: [name], options }, context) {
    const queue = conclave.queue(name);
    const scope = defined({ group: options.group });
    await warnIfUnknown(conclave, { kind: 'queue', name, ...scope });
    await queue.setLimits(defined(options));
    printLimits(name, [{ ...scope, ...(await queue.limits(scope)) }], context);
  },
});

function orDefault<T>(
  parse: (text: string, option: string) => T,
): (text: string, option: string) => T | null {
  return (text, option) => (text.toLowerCase() === 'default' ? null : parse(text, option));
}

function printLimits(
  name: string,
  all: readonly (StoredLimits & { readonly group?: string | undefined })[],
  { isJson }: Context,
): void {
  if (isJson) return all.forEach((limits) => printJson({ name, ...limits }));
  const rows = all.map(({ group, concurrency = 'default', rate, paused }) => [
    group === undefined ? 'queue' : 'group',
    group ?? name,
    String(concurrency),
    rate ? `${rate.max}/${exactDurationText(rate.perMs).replace(' ', '')}` : 'default',
    paused ? endOf(paused) : 'no',
  ]);
  printTable(['SCOPE', 'NAME', 'CONCURRENCY', 'RATE', 'PAUSED'], rows);
}

function endOf({ until }: PauseInfo): string {
  return `until ${until?.toISOString() ?? 'resumed'}`;
}
