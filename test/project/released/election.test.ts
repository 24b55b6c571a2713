import { describe, expect, it } from 'vitest';
import type { Conclave, Leadership } from '../../../src/index.js';
import { World } from '../../../src/testing/index.js';
import { libraryOf, successionOn } from '../../evidence/simulation/released.js';
import { survey } from '../../evidence/simulation/survey.js';
import { isFullSize } from '../../support/full-size.js';
import { releases, releasesSince, sampleOfReleases } from './released.js';

/** An election whose candidates run different versions, each in a process of its own. */
class MixedElection implements AsyncDisposable {
  /** The values of the candidates that were elected, in order. */
  readonly elected: string[] = [];
  readonly #world: World;
  readonly #clients: Conclave[] = [];
  readonly #leaderships: Leadership[] = [];

  constructor(world: World) {
    this.#world = world;
  }

  async join(version: string, value: string, priority = 0): Promise<void> {
    const peer = this.#world.peer({ name: value });
    const client = libraryOf(version).open(peer.transport, { runtime: peer.runtime });
    // Later candidates are faster, so requests that are sent together arrive in reverse order.
    this.#world.latency(peer, { requestMs: 10 - this.#clients.push(client), replyMs: 1 });
    const onElected = (leadership: Leadership): void => {
      this.elected.push(value);
      this.#leaderships.push(leadership);
    };
    client
      .election('e')
      .campaign(value, { priority })
      .then(onElected, () => {});
    await this.#settle();
  }

  /** The leader's own version lists the candidates. */
  async transferTo(value: string, client = 0): Promise<void> {
    const candidates = await this.#world.run(this.#clients[client]!.election('e').candidates());
    const { key } = candidates.find((candidate) => candidate.value === value)!;
    await this.#world.run(this.#leaderships.at(-1)!.transferTo(key, { timeoutMs: 5_000 }));
    await this.#settle();
  }

  async resign(): Promise<void> {
    await this.#world.run(this.#leaderships.at(-1)!.resign());
    await this.#settle();
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.#world.run(Promise.all(this.#clients.map((client) => client.close())));
    await this.#world[Symbol.asyncDispose]();
  }

  /** Verifies that the candidates stop requeuing, and that exactly one of them leads. */
  async #settle(): Promise<void> {
    await this.#world.advance(500);
    const { revision } = this.#world;
    await this.#world.advance(200);
    expect(this.#world.revision).toBe(revision);
    expect(this.#leaderships.filter((leadership) => leadership.isHeld())).toHaveLength(1);
  }
}

const pairs = releases.flatMap(({ commit }) => [[commit, 'current'] as const, ['current', commit] as const]);

describe.each(pairs)('in an election whose leader runs %s and that %s shares', (one, other) => {
  it('candidates of both versions lead by priority', async () => {
    await using election = new MixedElection(await World.open());
    await election.join(one, 'leader');
    await election.join(one, 'low');
    await election.join(other, 'also low');
    await election.join(one, 'middle', 1);
    await election.join(other, 'high', 2);

    for (let i = 0; i < 4; i++) await election.resign();

    expect(election.elected.slice(0, 3)).toEqual(['leader', 'high', 'middle']);
    expect(election.elected.slice(3).sort()).toEqual(['also low', 'low']);
  });

  it.each([one, other])('a transfer to a candidate of %s passes higher priorities', async (version) => {
    await using election = new MixedElection(await World.open());
    await election.join(one, 'leader');
    await election.join(one, 'high', 1);
    await election.join(other, 'also high', 1);
    await election.join(version, 'target', 1);

    await election.transferTo('target');

    expect(election.elected).toEqual(['leader', 'target']);
  });
});

const tested = isFullSize ? releasesSince() : sampleOfReleases();

// guarantees.md: one-leader
it.each(tested)(
  'under random faults, an election shared with %s has one leader, makes progress, and honors the transfers of the current version',
  async (commit) => {
    expect(await survey(successionOn([commit, 'current']), 1, 6)).toEqual([]);
  },
);
