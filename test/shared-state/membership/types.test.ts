import { expect, expectTypeOf, it } from 'vitest';
import { z } from 'zod';
import { connect, type Group, type MemberList } from '../../../src/index.js';
import { useVirtualClock } from '../../support/virtual-clock.js';

useVirtualClock();

it('the Group type is parameterized by its value type', async () => {
  interface Address {
    readonly host: string;
    readonly port: number;
  }
  const schema = z.object({ host: z.string(), port: z.number() });
  const hostsOf = async (group: Group<Address>): Promise<readonly string[]> => {
    const { members }: MemberList<Address> = await group.members();
    return members.map(({ value }) => value.host);
  };
  await using conclave = await connect('memory:');
  const web = conclave.group('web', { schema });
  await web.join({ host: 'a', port: 80 });
  expect(await hostsOf(web)).toEqual(['a']);
  expectTypeOf(web).toEqualTypeOf<Group<typeof schema>>();
  expectTypeOf(conclave.group('text')).toEqualTypeOf<Group<string>>();
  expectTypeOf(conclave.group('text')).not.toExtend<Group<Address>>();
});
