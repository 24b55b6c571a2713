import { checkOptions } from '../base/wait.js';
import type { ClientContext } from '../core/context/client-context.js';
import { errorListener } from '../core/context/error-listener.js';
import { runMonitored } from '../core/context/long-running.js';
import { checkWheneverHeld, wheneverHeld, type WheneverHeldOptions } from '../core/hold/whenever-held.js';
import type { Leadership } from './leadership.js';

/**
 * The options of `Election.lead`. `pauseMs` is the minimum time to stay out of the election after the
 * callback returns.
 */
export interface LeadOptions extends WheneverHeldOptions {
  /** The value that observers see. @default the `holder` name passed to `connect` */
  readonly value?: string | undefined;
  /** The priority of this candidate. See `CampaignOptions`. @default 0 */
  readonly priority?: number | undefined;
}

const knownOptions = ['value', 'signal', 'priority', 'drain', 'drainTimeoutMs', 'pauseMs', 'onError'];

/** The part of an election that `lead` depends on. */
export interface Campaigner {
  readonly title: string;
  campaign(
    value: string,
    options: { readonly signal: AbortSignal; readonly priority?: number },
  ): Promise<Leadership>;
}

/** Implements `Election.lead`. */
export async function lead(
  client: ClientContext,
  election: Campaigner,
  work: (leadership: Leadership) => unknown,
  options: LeadOptions,
): Promise<void> {
  const title = `${election.title}: lead`;
  checkOptions(options, knownOptions, title);
  const { priority, value = client.options.holder.name, ...others } = options;
  checkWheneverHeld(work, others, 'lead');
  const acquire = (signal: AbortSignal): Promise<Leadership> =>
    election.campaign(value, { signal, ...(priority !== undefined && { priority }) });
  const onError = errorListener(client, title, others);
  await runMonitored(client, { title, onError }, (monitor) =>
    wheneverHeld(client, { title, monitor, acquire, work }, { ...others, onError }),
  );
}
