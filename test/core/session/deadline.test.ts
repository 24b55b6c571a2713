import { describe, expect, it } from 'vitest';
import { Deadline } from '../../../src/core/session/deadline.js';
import { World } from '../../../src/testing/index.js';

describe('a deadline', () => {
  it('is based on the most recently sent renewal, not on an older one that is confirmed late', async () => {
    await using world = await World.open();
    const { runtime } = world.peer();
    const renewal = (sentAt: number): ConstructorParameters<typeof Deadline>[1] => ({
      sentAt,
      sentAtWall: runtime.wallNow(),
      ttlSeconds: 10,
    });
    const deadline = new Deadline(runtime, renewal(0));
    expect(deadline.at).toBe(8_000);
    deadline.renewed(renewal(4_000));
    deadline.renewed(renewal(2_000));
    expect(deadline.at).toBe(12_000);
  });
});
