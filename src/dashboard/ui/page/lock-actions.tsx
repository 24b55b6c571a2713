import type { JSX } from 'preact';
import { numberText } from '../../../base/format.js';
import type { LockView } from '../../overview/views.js';
import { ActionButton, targetOf } from './confirmation.js';
import { otherNames, type TicketProps } from './locks.js';
import { ExactName, HolderName, withCommas } from './names.js';

export function RequestRelease({ lock }: { readonly lock: LockView }): JSX.Element | null {
  const recipients = lock.holders.filter(({ holder }) => holder); // only a Conclave process can receive the request
  const [first] = recipients;
  if (first === undefined) return null;
  const share = recipients.length < lock.holderCount ? ` (of ${numberText(lock.holderCount)})` : '';
  const fencingTokens = recipients.map(({ fencingToken }) => fencingToken);
  return (
    <ActionButton
      about={lock.name}
      confirmation={{
        title: (
          <>
            Request the release of <ExactName>{lock.name}</ExactName>?
          </>
        ),
        consequence: (
          <>
            This sends a release request with your reason to{' '}
            {recipients.length > 1 ? (
              `the ${numberText(recipients.length)} listed holders${share}`
            ) : (
              <HolderName holder={first.holder} />
            )}
            , and to no later {lock.kind === 'election' ? 'leader' : 'holder'}.
            {first.multiLock && (
              <>
                {' '}
                Its multi-lock would also release <OtherNames lock={lock} ticket={first} />.
              </>
            )}{' '}
            An application decides how to react, and may ignore the request. A command that runs under the
            conclave CLI receives SIGTERM.
          </>
        ),
        verb: 'Request release',
        action: { do: 'ask', thing: targetOf(lock), reason: '', fencingTokens },
      }}
    >
      Request release
    </ActionButton>
  );
}

/** Force-releases a holder, or the first waiter of a lock that has no holder. */
export function ForceRelease({ lock, ticket }: TicketProps): JSX.Element {
  const { key, fencingToken, holder, owner, waitsFor } = ticket;
  const who = <HolderName holder={holder} owner={owner} />;
  const name = <ExactName>{lock.name}</ExactName>;
  const verb = waitsFor ? 'Remove' : 'Force-release';
  return (
    <ActionButton
      about={holder?.name ?? owner ?? key}
      confirmation={{
        title: waitsFor ? (
          <>
            Remove {who} from the wait queue of {name}?
          </>
        ) : (
          <>
            Force-release {name} from {who}?
          </>
        ),
        consequence: <Loss lock={lock} ticket={ticket} />,
        verb,
        action: { do: 'force', thing: targetOf(lock), reason: '', key, fencingToken },
      }}
    >
      {verb}
    </ActionButton>
  );
}

const losses = { mutex: 'the lock', rwLock: 'the lock', semaphore: 'its permits', election: 'leadership' };

function Loss({ lock, ticket }: TicketProps): JSX.Element {
  const { holder, owner, waitsFor, mayBeWaiting, multiLock } = ticket;
  const loses = `immediately loses ${losses[lock.kind]}, whatever it is doing.`;
  const next = lock.waiters.find((waiter) => waiter !== ticket);
  return (
    <>
      {(waitsFor ?? mayBeWaiting)
        ? `If the process is still waiting, its call fails. Otherwise, it ${loses}`
        : `The ${owner === undefined ? 'holder' : 'owner'} ${loses}`}{' '}
      {multiLock && (
        <>
          <strong>
            Its multi-lock also gives up <OtherNames lock={lock} ticket={ticket} />
          </strong>
          , as soon as the process notices.{' '}
        </>
      )}
      {next && (
        <>
          The next waiter is <HolderName holder={next.holder} />.{' '}
        </>
      )}
      {lock.kind === 'mutex' &&
        owner === undefined &&
        'If the lock has a lock delay, the next holder waits for it. '}
      Later writes by the old holder are rejected only by systems that check fencing tokens.{' '}
      {holder ? 'The process receives your reason.' : 'It is not notified.'}
    </>
  );
}

/** Has no links, which would navigate away from the dialog. */
function OtherNames(props: TicketProps): JSX.Element {
  return <>{withCommas(otherNames(props).map((name) => <ExactName>{name}</ExactName>))}</>;
}
