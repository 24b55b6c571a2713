import type { TxnOp } from '../../../src/store/model/operations.js';
import { nestReads, unnestResults } from '../../../src/store/request/nested-reads.js';
import { type Transport, TransportError } from '../../../src/store/transport.js';
import { type Release, releases } from '../../project/released/released.js';
import { currentLibrary, type Library } from '../workload/library.js';
import { mixedQueueOn } from '../workload/mixed-queue.js';
import { successionAmong } from '../workload/succession.js';
import type { Workload } from '../workload/workload.js';

/**
 * Returns the mixed workload for clients that run these versions.
 *
 * @param versions `current`, or the commit of a release that has flows, steps and the outbox
 * @throws RangeError for any other version
 */
export function mixedQueueOf(versions: readonly string[]): Workload {
  const usable = releases.filter((release) => release.isAtLeast('eed2243'));
  return mixedQueueOn(versions.map((version) => libraryOf(version, usable)));
}

/**
 * Returns the succession workload for clients that run these versions.
 *
 * @param versions `current`, or the commit of a release
 * @throws RangeError for any other version
 */
export function successionOn(versions: readonly string[]): Workload {
  return successionAmong(versions.map((version) => libraryOf(version)));
}

/**
 * Returns a workload for clients that run these versions.
 *
 * @param versions `current`, or the commit of a release that has the features of the workload
 * @throws RangeError for an unknown version
 */
export function onVersions(workload: Workload, versions: readonly string[]): Workload {
  if (workload.name === 'mixed-queue') return mixedQueueOf(versions);
  if (workload.name === 'succession') return successionOn(versions);
  return { ...workload, libraries: versions.map((version) => libraryOf(version)) };
}

/** @throws RangeError unless the version is `current` or the commit of a usable release */
export function libraryOf(version: string, usable: readonly Release[] = releases): Library {
  if (version === 'current') return currentLibrary;
  const release = usable.find(({ commit }) => commit === version);
  if (!release) {
    const known = ['current', ...usable.map(({ commit }) => commit)].join(', ');
    throw new RangeError(`the version must be one of ${known}; got ${JSON.stringify(version)}`);
  }
  const { Conclave } = release.load('conclave');
  return {
    Conclave,
    open: (transport, options) => Conclave.over(withErrorsOf(release, forRelease(transport)), options),
    // The oldest release has no outbox.
    relayOutbox: (options: unknown) => release.load('conclave/outbox').relayOutbox(options as never),
    hasAllOptions: release.isAtLeast('26dedad'),
  };
}

/** The oldest release does not recognize the `TransportError` class of another copy of the library. */
function withErrorsOf(release: Release, transport: Transport): Transport {
  if (release.isAtLeast('eed2243')) return transport;
  const ReleasedTransportError = release.load('./dist/store/transport.js')[
    'TransportError'
  ] as typeof TransportError;
  return {
    ...transport,
    unary: (...args) =>
      transport.unary(...args).catch((error: unknown) => {
        throw error instanceof TransportError
          ? new ReleasedTransportError(error.status, error.detail, error)
          : error;
      }),
  };
}

/**
 * Adapts a World's transport to a release. A World does not recognize the `Cancellation` class of another copy of the
 * library, and fails a test on a transaction whose reads are not nested.
 */
export function forRelease(transport: Transport): Transport {
  return {
    endpoints: transport.endpoints,
    unary: (endpoint, method, request, { signal, ...others }) => {
      const options = { ...others, signal: 'signal' in signal ? signal.signal : signal };
      const op = request as TxnOp;
      if (method !== 'txn' || nestReads(op) === op)
        return transport.unary(endpoint, method, request, options);
      const response = transport.unary(endpoint, 'txn', nestReads(op), options);
      return response.then((nested) => unnestResults(op, nested)) as never;
    },
    watchStream: (...args) => transport.watchStream(...args),
    keepAliveStream: (...args) => transport.keepAliveStream(...args),
    reset: (endpoint) => transport.reset(endpoint),
    close: () => transport.close(),
  };
}
