/** Far longer than any expected wait. It only keeps a broken test from hanging. */
export const guardMs = 60_000;

/**
 * Options for `vi.waitFor` on real servers. Its default timeout of one second is too short for a busy
 * machine.
 */
export const pollOptions: { timeout: number; interval: number } = { timeout: 15_000, interval: 25 };
