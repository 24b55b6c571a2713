import type { JSX } from 'preact';
import { plural } from '../../base/format.js';
import type { WaitCycle, LineView, ResourceId } from '../../overview/views.js';
import type { Holder } from '../../session/holder.js';
import { HolderName, ResourceLink } from './names.js';

/** Somebody who holds one thing, and waits for that of the next. */
interface Link {
  readonly holder?: Holder | undefined;
  readonly lease?: string | undefined;
  readonly holds: ResourceId;
  readonly wants?: ResourceId | undefined;
}

interface WaitChainProps {
  readonly label: string;
  readonly links: readonly Link[];
  /** Whether the last one waits for the first: a circle. */
  readonly isClosed?: boolean;
}

/** Who blocks whom, as boxes from left to right. Read aloud, it is a list of sentences. */
export function WaitChain({ label, links, isClosed = false }: WaitChainProps): JSX.Element {
  return (
    <div class={isClosed ? 'chain closed' : 'chain'}>
      <ol aria-label={label}>
        {links.map(({ holder, lease, holds, wants }) => (
          <li key={`${lease ?? ''} ${holds.namespace} ${holds.kind} ${holds.name}`}>
            <HolderName holder={holder} />
            <span class="holds">
              holds <ResourceLink resource={holds} />
            </span>
            {wants && (
              <span class="waits">
                waits for <ResourceLink resource={wants} />
              </span>
            )}
          </li>
        ))}
      </ol>
      {isClosed && <p class="back">The last process waits for the first: possible deadlock</p>}
    </div>
  );
}

export function WaitCycles({ circles }: { readonly circles: readonly WaitCycle[] }): JSX.Element | null {
  if (circles.length === 0) return null;
  return (
    <section aria-labelledby="circles">
      <h2 id="circles">{plural(circles.length, 'Wait cycle')}</h2>
      {circles.map(({ links }) => (
        <WaitChain
          key={links.map(({ lease, thing }) => `${lease} ${thing.name}`).join()}
          label="Processes in the wait cycle"
          isClosed
          links={links.map(({ thing, holder, lease }, index) => ({
            holder,
            lease,
            holds: thing,
            wants: links[(index + 1) % links.length]?.thing,
          }))}
        />
      ))}
    </section>
  );
}

/** From this line to what its first holder waits for itself, and so on. */
export function blockingChain(line: LineView, others: readonly LineView[]): Link[] {
  const links: Link[] = [];
  const seen = new Set<LineView>();
  for (let here: LineView | undefined = line; here !== undefined && !seen.has(here);) {
    seen.add(here);
    const holds: LineView = here;
    const next: readonly [LineView, LineView['holders'][number]] | undefined = firstWait(holds, others);
    const holder = next?.[1] ?? holds.holders[0];
    if (holder === undefined) break;
    links.push({ holder: holder.holder, lease: holder.lease, holds, wants: next?.[0] });
    here = next?.[0];
  }
  return links;
}

function firstWait(
  line: LineView,
  others: readonly LineView[],
): readonly [LineView, LineView['holders'][number]] | undefined {
  for (const holder of line.holders) {
    const wanted = holder.lease && others.find((other) => hasLease(other.waiters, holder.lease));
    if (wanted) return [wanted, holder];
  }
  return undefined;
}

export function hasLease(tickets: LineView['holders'], lease: string | undefined): boolean {
  return lease !== undefined && tickets.some((ticket) => ticket.lease === lease);
}
