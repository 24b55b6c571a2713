import type { JSX } from 'preact';
import { plural } from '../../../base/format.js';
import type { WaitCycle, LockView, ResourceId } from '../../overview/views.js';
import { HolderName, type HolderProps, ResourceLink } from './names.js';

/** A process that holds one lock and waits for the lock of the next link. A reservation ends a chain. */
interface Link extends HolderProps {
  readonly lease?: string | undefined;
  readonly holds: ResourceId;
  /** Set if the process is only ahead in the wait queue of `holds`. */
  readonly isWaiting?: true | undefined;
  readonly waitsFor?: ResourceId | undefined;
}

interface WaitChainProps {
  readonly label: string;
  readonly links: readonly Link[];
  /** Whether the last process waits for the first, which makes the chain a cycle. */
  readonly isClosed?: boolean;
}

/**
 * Draws the processes that block each other as boxes from left to right. A screen reader reads a list of
 * sentences.
 */
export function WaitChain({ label, links, isClosed = false }: WaitChainProps): JSX.Element {
  return (
    <div class={isClosed ? 'chain closed' : 'chain'}>
      <ol aria-label={label}>
        {links.map(({ holder, owner, lease, holds, isWaiting, waitsFor }) => (
          <li key={`${lease ?? ''} ${holds.namespace} ${holds.kind} ${holds.name}`}>
            <HolderName holder={holder} owner={owner} />
            <span class={isWaiting ? 'waits' : 'holds'}>
              {isWaiting ? 'is ahead in the wait queue of' : 'holds'} <ResourceLink resource={holds} />
            </span>
            {waitsFor && (
              <span class="waits">
                waits for <ResourceLink resource={waitsFor} />
              </span>
            )}
          </li>
        ))}
      </ol>
      {isClosed && <p class="back">The last process waits for the first: probably a deadlock</p>}
    </div>
  );
}

export function WaitCycles({ cycles }: { readonly cycles: readonly WaitCycle[] }): JSX.Element | null {
  if (cycles.length === 0) return null;
  return (
    <section aria-labelledby="cycles">
      <h2 id="cycles">{plural(cycles.length, 'Deadlock')}</h2>
      {cycles.map(({ links }) => (
        <WaitChain
          key={links.map(({ lease, thing }) => `${lease} ${thing.name}`).join()}
          label="Processes in the deadlock"
          isClosed
          links={links.map(({ thing, ...link }, index) => ({
            ...link,
            holds: thing,
            waitsFor: links[(index + 1) % links.length]?.thing,
          }))}
        />
      ))}
    </section>
  );
}

/** Returns the chain from a lock to the lock for which its holder waits, and so on. */
export function blockingChain(lock: LockView, others: readonly LockView[]): Link[] {
  const links: Link[] = [];
  const seen = new Set<LockView>();
  for (let current: LockView | undefined = lock; current !== undefined && !seen.has(current);) {
    seen.add(current);
    const holds: LockView = current;
    const next: readonly [LockView, LockView['holders'][number]] | undefined = firstWait(holds, others);
    const holder = next?.[1] ?? holds.holders[0];
    if (holder === undefined) break;
    links.push({ ...holder, holds, waitsFor: next?.[0] });
    current = next?.[0];
  }
  return links;
}

function firstWait(
  lock: LockView,
  others: readonly LockView[],
): readonly [LockView, LockView['holders'][number]] | undefined {
  for (const holder of lock.holders) {
    const wanted = holder.lease && others.find((other) => hasLease(other.waiters, holder.lease));
    if (wanted) return [wanted, holder];
  }
  return undefined;
}

export function hasLease(tickets: LockView['holders'], lease: string | undefined): boolean {
  return lease !== undefined && tickets.some((ticket) => ticket.lease === lease);
}
