const tickMs = 5;

/**
 * Measures the longest event loop block. It is capped at this process's CPU time, to exclude delays caused by
 * other processes.
 */
export function watchForBlocks() {
  let longestMs = 0;
  let last = { at: performance.now(), cpu: process.cpuUsage() };
  const timer = setInterval(() => {
    const { user, system } = process.cpuUsage(last.cpu);
    const sinceMs = performance.now() - last.at - tickMs;
    longestMs = Math.max(longestMs, Math.min(sinceMs, (user + system) / 1_000));
    last = { at: performance.now(), cpu: process.cpuUsage() };
  }, tickMs);
  return {
    stop() {
      clearInterval(timer);
      return longestMs;
    },
  };
}
