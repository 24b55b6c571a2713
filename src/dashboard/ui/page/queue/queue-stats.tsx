import type { ComponentChildren, JSX } from 'preact';
import { numberText } from '../../../../base/format.js';
import type { PauseView, QueueView } from '../../../overview/views.js';
import { Age, Until } from '../age.js';
import { figureText } from '../chart.js';
import { HolderName } from '../names.js';
import { waitingJobs } from '../queues.js';
import { Limit } from './limits.js';

/** Shows which process paused a queue or group, and when. */
export function PauseNotice({ pause }: { readonly pause: PauseView }): JSX.Element {
  const { pausedBy, pausedSince } = pause;
  return (
    <p class="lead">
      Paused
      {pausedBy && (
        <>
          {' '}
          by <HolderName holder={pausedBy} />
        </>
      )}
      {pausedSince && (
        <>
          {' '}
          <Age since={pausedSince} /> ago
        </>
      )}
      <PauseEnd pause={pause} />
    </p>
  );
}

export function PauseEnd({ pause: { pausedUntil } }: { readonly pause: PauseView }): JSX.Element | null {
  return pausedUntil === undefined ? null : (
    <>
      , ends <Until time={pausedUntil} />
    </>
  );
}

export function QueueStats({ queue }: { readonly queue: QueueView }): JSX.Element {
  const { jobs, oldestSince, perMinute, processes, limits = {} } = queue;
  return (
    <dl class="stats">
      <Stat title="Waiting jobs">{numberText(waitingJobs(queue))}</Stat>
      <Stat title="Oldest ready job">{oldestSince ? <Age since={oldestSince} /> : '–'}</Stat>
      <Stat title="Running jobs">{numberText(jobs.running)}</Stat>
      <Stat title="Workers">{processes === 0 ? 'none' : numberText(processes)}</Stat>
      {limits.concurrency && (
        <Stat title="Concurrency">
          <Limit limit={limits.concurrency} />
        </Stat>
      )}
      {limits.rate && (
        <Stat title="Rate">
          <Limit limit={limits.rate} />
        </Stat>
      )}
      <Stat title="Jobs per minute">
        {perMinute
          ? `${figureText(perMinute.enqueued)} enqueued, ${figureText(perMinute.completed)} completed`
          : 'measuring…'}
      </Stat>
    </dl>
  );
}

interface StatProps {
  readonly title: string;
  readonly children: ComponentChildren;
}

/** One entry of a `.stats` list. */
export function Stat({ title, children }: StatProps): JSX.Element {
  return (
    <div>
      <dt>{title}</dt>
      <dd>{children}</dd>
    </div>
  );
}
