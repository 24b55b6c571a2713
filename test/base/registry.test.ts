import { describe, expect, it } from 'vitest';
import { Registry } from '../../src/base/registry.js';

const create = (): object => ({});
const stateOf = (registry: Registry<object>, name: string): Promise<object> =>
  registry.use(name, create, async (state) => state);

describe('a registry', () => {
  it('shares the state of a name until its last user ends, even with an error', async () => {
    const registry = new Registry<object>();
    let fail: (error: Error) => void = () => {};
    const long = registry.use('a', create, () => new Promise((_, reject) => (fail = reject)));
    expect(await stateOf(registry, 'a')).toBe(await stateOf(registry, 'a'));
    expect(registry.size).toBe(1);
    fail(new Error('failed'));
    await expect(long).rejects.toThrow('failed');
    expect(registry.size).toBe(0);
  });

  it('keeps only the most recently used idle names, and every name in use', async () => {
    const registry = new Registry<object>({ maxIdle: 2 });
    const busy = await stateOf(registry, 'busy');
    void registry.use('busy', create, () => new Promise(() => {}));
    const frequent = await stateOf(registry, 'frequent');
    for (let i = 0; i < 10; i++) {
      await stateOf(registry, `once-${i}`);
      expect(await stateOf(registry, 'frequent')).toBe(frequent);
    }
    expect(registry.size).toBe(3);
    expect(await stateOf(registry, 'busy')).toBe(busy);
  });
});
