import type { Transport } from '../../../src/store/transport.js';
import { releases } from '../../project/released/released.js';
import { currentLibrary, type Library } from '../workload/library.js';
import { mixedQueueOn } from '../workload/mixed-queue.js';
import type { Workload } from '../workload/workload.js';

/**
 * Returns the mixed workload for clients that run these versions.
 *
 * @param versions `current`, or the commit of a release that has flows, steps and the outbox
 * @throws RangeError for any other version
 */
export function mixedQueueOf(versions: readonly string[]): Workload {
  return mixedQueueOn(versions.map(libraryOf));
}

function libraryOf(version: string): Library {
  if (version === 'current') return currentLibrary;
  const usable = releases.filter((release) => release.isAtLeast('eed2243'));
  const release = usable.find(({ commit }) => commit === version);
  if (!release) {
    const known = ['current', ...usable.map(({ commit }) => commit)].join(', ');
    throw new RangeError(`the version must be one of ${known}; got ${JSON.stringify(version)}`);
  }
  const { Conclave } = release.load('conclave');
  return {
    Conclave,
    open: (transport, options) => Conclave.over(withStandardSignals(transport), options),
    relayOutbox: release.load('conclave/outbox').relayOutbox,
    isCurrent: false,
  };
}

/** A World does not recognize the `Cancellation` class of another copy of the library. */
export function withStandardSignals(transport: Transport): Transport {
  return {
    endpoints: transport.endpoints,
    unary: (endpoint, method, request, { signal, ...options }) =>
      transport.unary(endpoint, method, request, {
        ...options,
        signal: 'signal' in signal ? signal.signal : signal,
      }),
    watchStream: (...args) => transport.watchStream(...args),
    keepAliveStream: (...args) => transport.keepAliveStream(...args),
    reset: (endpoint) => transport.reset(endpoint),
    close: () => transport.close(),
  };
}
