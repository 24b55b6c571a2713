/** The options of the primitives that no workload passes, by the reason why none needs to. */
export const unusedOptions: Readonly<Record<string, readonly string[]>> = {
  'It is only information for the holder, and no decision depends on it.': [
    'Conclave.requestRelease reason',
    'Conclave.requestRelease deadlineMs',
    'Conclave.forceRelease reason',
    'Queue.forceRelease reason',
  ],
  'It only selects what a read for operators returns, and that read writes nothing.': [
    'Conclave.list kind=mutex',
    'Conclave.list kind=rwLock',
    'Conclave.list kind=semaphore',
    'Conclave.list kind=election',
    'DeadLetters.list group',
    'Queue.limits group',
    'Queue.inspect group',
    'Queue.get details=true',
    'Queue.jobs group',
    'Queue.jobs after',
  ],
  'It only limits how long a health probe waits for its read.': ['Conclave.health timeoutMs'],
  'The method handles signals of the real process, and exits it. Workloads call `shutdown` directly.': [
    'Conclave.shutdownOnSignals signals',
    'Conclave.shutdownOnSignals afterClose',
    'Conclave.shutdownOnSignals drainTimeoutMs',
    'Conclave.shutdownOnSignals onDrain',
  ],
  'It configures child processes, which cannot run in virtual time.': [
    'Queue.work execArgv',
    'Queue.work maxJobsPerProcess',
  ],
};
