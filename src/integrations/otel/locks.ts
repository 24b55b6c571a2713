import { type Attributes, context, trace } from '@opentelemetry/api';
import type { LockFacts } from '../../base/activity.js';
import { enterContext, storeContext } from './hold-context.js';
import type { Telemetry } from './telemetry.js';

/**
 * The kinds that can be held for days. Their spans are not made the active span. If they were, all work
 * during the hold would form one trace, which is sampled entirely or not at all.
 */
const longLivedKinds: readonly LockFacts['kind'][] = ['election', 'shard'];

/** Records spans and metrics for lock waits and holds. */
export function observeLocks(telemetry: Telemetry): void {
  const { tracer } = telemetry;

  telemetry.onActivity('wait', (wait) => {
    const span = tracer.startSpan(`wait ${wait.kind}`, { attributes: attributesOf(wait) });
    return {
      span,
      onEnd: (seconds, outcome) => {
        span.setAttribute('conclave.lock.granted', wait.isGranted);
        telemetry.instruments.waits.record(seconds, { 'conclave.lock.kind': wait.kind, ...outcome });
      },
    };
  });

  telemetry.onActivity('hold', (hold) => {
    const attributes = {
      ...attributesOf(hold),
      'conclave.lock.key': hold.key,
      'conclave.lock.fencing_token': String(hold.fencingToken), // a 64-bit integer
    };
    const span = tracer.startSpan(`hold ${hold.kind}`, { attributes });
    const inner = trace.setSpan(context.active(), span);
    storeContext(hold, inner);
    if (!longLivedKinds.includes(hold.kind)) enterContext(hold, inner);
    return {
      span,
      onEnd: (seconds, outcome) =>
        telemetry.instruments.holds.record(seconds, { 'conclave.lock.kind': hold.kind, ...outcome }),
    };
  });
}

function attributesOf({ namespace, kind, name }: LockFacts): Attributes {
  return { 'conclave.namespace': namespace, 'conclave.lock.kind': kind, 'conclave.lock.name': name };
}
