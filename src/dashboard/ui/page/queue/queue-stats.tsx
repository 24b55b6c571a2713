import type { ComponentChildren, JSX } from 'preact';
import { numberText } from '../../../../base/format.js';
import type { QueueView } from '../../../overview/views.js';
import { Age } from '../age.js';
import { figureText } from '../chart.js';
import { HolderName } from '../names.js';
import { pendingJobs } from '../queues.js';

/** Shows which process paused a queue, and when. */
export function PauseNotice({
  queue: { pausedBy, pausedSince },
}: {
  readonly queue: QueueView;
}): JSX.Element {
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
          for <Age since={pausedSince} />
        </>
      )}
    </p>
  );
}

export function QueueStats({ queue }: { readonly queue: QueueView }): JSX.Element {
  const { jobs, oldestSince, perMinute, processes, workers } = queue;
  return (
    <dl class="stats">
      <Stat title="Pending jobs">{numberText(pendingJobs(queue))}</Stat>
      <Stat title="Oldest ready job">{oldestSince ? <Age since={oldestSince} /> : '–'}</Stat>
      <Stat title="Running jobs">{numberText(jobs.running)}</Stat>
      <Stat title="Workers">
        {processes === 0 ? 'none' : `${numberText(processes)} (${numberText(workers)} idle)`}
      </Stat>
      <Stat title="Jobs per minute">
        {perMinute
          ? `${figureText(perMinute.enqueued)} enqueued, ${figureText(perMinute.ended)} finished`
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
