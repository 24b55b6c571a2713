import type { Counter, Histogram, Meter } from '@opentelemetry/api';

export type Instruments = Readonly<
  Record<'waits' | 'holds' | 'operations' | 'processing' | 'renewals' | 'lags', Histogram> &
    Record<'sent' | 'consumed' | 'losses' | 'retries' | 'replacements', Counter>
>;

/** Bucket boundaries in seconds, as recommended by the messaging semantic conventions. */
const shortBuckets = [0.005, 0.01, 0.025, 0.05, 0.075, 0.1, 0.25, 0.5, 0.75, 1, 2.5, 5, 7.5, 10];
/** Jobs and holds can take minutes, and an estimated quantile never exceeds the last bucket boundary. */
const longBuckets = [...shortBuckets, 30, 60, 300, 900, 3_600];

export function createInstruments(meter: Meter): Instruments {
  const seconds = (name: string, explicitBucketBoundaries: number[], description: string): Histogram =>
    meter.createHistogram(name, { unit: 's', description, advice: { explicitBucketBoundaries } });
  const count = (name: string, unit: string, description: string): Counter =>
    meter.createCounter(name, { unit, description });
  const instruments = {
    waits: seconds(
      'conclave.lock.wait.duration',
      longBuckets,
      'Time from requesting a lock until it is acquired or the wait is abandoned.',
    ),
    holds: seconds(
      'conclave.lock.hold.duration',
      longBuckets,
      'Time from acquiring a lock until it is released or lost.',
    ),
    operations: seconds(
      'messaging.client.operation.duration',
      shortBuckets,
      'Duration of enqueue and settle operations.',
    ),
    processing: seconds(
      'messaging.process.duration',
      longBuckets,
      'Time from the delivery of a job until it is settled or lost.',
    ),
    renewals: seconds(
      'conclave.session.renewal.duration',
      shortBuckets,
      'Time for etcd to respond to a lease renewal.',
    ),
    lags: seconds(
      'conclave.event_loop.lag',
      longBuckets,
      'Delay of lease renewals that were more than 100 ms late.',
    ),
    sent: count(
      'messaging.client.sent.messages',
      '{message}',
      'Number of jobs that producers attempted to enqueue.',
    ),
    consumed: count(
      'messaging.client.consumed.messages',
      '{message}',
      'Number of job deliveries that finished.',
    ),
    losses: count('conclave.session.losses', '{session}', 'Number of sessions lost.'),
    retries: count('conclave.retries', '{retry}', 'Number of retries of requests and streams.'),
    replacements: count(
      'conclave.cluster.replacements',
      '{replacement}',
      'Number of times that a client found etcd re-created or restored from a snapshot.',
    ),
  };
  // Start the counters at 0, because Prometheus sees no increase in a series whose first sample is 1.
  for (const reason of ['expired', 'revoked', 'stalled'])
    instruments.losses.add(0, { 'conclave.session.reason': reason });
  instruments.retries.add(0);
  instruments.replacements.add(0);
  return instruments;
}
