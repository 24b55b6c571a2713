import type {
  ProblemCause,
  Problem,
  ResourceId,
  ResourceKind,
} from '../../../../src/dashboard/overview/views.js';
import { holder, problem } from './sample-views.js';

export function resource(kind: ResourceKind, name: string, namespace: string = 'shop'): ResourceId {
  return { namespace, kind, name };
}

export const deadlock: Problem = problem({
  cause: 'deadlock',
  about: resource('mutex', 'orders/42'),
  title: 'Deadlock',
  text: 'api-7 holds lock orders/42 and waits for lock stock/7, which api-70 holds while it waits for orders/42',
  advice: 'Force-release one of the locks, and acquire locks in the same order everywhere.',
  resources: [resource('mutex', 'stock/7')],
  processes: [holder('api-7'), holder('api-70')],
  consequences: [
    {
      cause: 'blocked-by-lock',
      about: resource('queue', 'refunds'),
      title: 'Blocked by a lock',
      text: 'job refund/42 of queue refunds has probably been waiting for lock orders/42 on worker-1 for 5 m',
      resources: [resource('mutex', 'orders/42')],
      processes: [holder('worker-1')],
    },
  ],
});

/** Returns a problem of a queue whose text and advice have a typical length. */
export function queueProblem(
  name: string,
  cause: ProblemCause = 'no-worker',
  more: Partial<Problem> = {},
): Problem {
  return problem({
    cause,
    about: resource('queue', name),
    title: 'No worker',
    text: `queue ${name} has 30 waiting jobs, the oldest for 5 m 12 s, and no process is working on it`,
    advice: 'Start a worker for this queue, or check that the worker uses the same queue name and namespace.',
    ...more,
  });
}
