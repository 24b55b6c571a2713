import { expect, it, onTestFinished } from 'vitest';
import { invariant, setInvariantCheck } from '../../src/base/invariant.js';
import { World } from '../../src/testing/index.js';

/** If the setup file and the library loaded separate copies of `invariant.ts`, all checks would silently be off. */
export function invariantContract(): void {
  it.fails('a violated invariant fails the test', () => {
    invariant?.(false, 'this statement is false');
  });

  it('the library reports its invariants to the check that the test imports', async () => {
    const results: boolean[] = [];
    const previous = setInvariantCheck((holds) => void results.push(holds));
    onTestFinished(() => void setInvariantCheck(previous));
    await using world = await World.open();
    const client = await world.client();

    await client.mutex('m').run(() => {});

    expect(new Set(results)).toEqual(new Set([true]));
  });
}
