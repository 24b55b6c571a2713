/**
 * Calls `check` until it does not throw, and returns its result. Unlike `vi.waitFor` it follows `useVirtualClock`, so a
 * contract can use it both in memory and on etcd.
 *
 * @throws the last error of `check`, after `timeoutMs`
 */
export async function eventually<T>(
  check: () => T | Promise<T>,
  timeoutMs = 15_000,
  intervalMs = 10,
): Promise<T> {
  const deadline = performance.now() + timeoutMs;
  while (true) {
    try {
      return await check();
    } catch (error) {
      if (performance.now() >= deadline) throw error;
    }
    await new Promise((resolve) => setTimeout(resolve, intervalMs));
  }
}
