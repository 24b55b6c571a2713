// The child process of the cleanup test. It uses every feature of the rig concurrently. It then reports a data directory
// to the parent, and disposes of the rig on request.
import { join } from 'node:path';
import { between } from './node.ts';
import { Rig } from './rig.ts';

const script = join(import.meta.dirname, 'probe-process.js');
const rig = await Rig.start({ tier: 'netns', clients: 2, fsync: true });
for (const slot of [0, 1])
  await rig.launch(slot, script, ['9000'], { stdio: ['ignore', 'inherit', 'inherit', 'ipc'] });
await rig.links.degrade(between(['c0'], ['m0']), { delayMs: 20 });
await rig.links.cut(between(['c1'], ['m0']));
await rig.freezeClient(0);
await rig.freezeMember(0);
await rig.limitCpu(1, 50);
await rig.slowDisk(2, 100);
process.send?.({ directory: rig.cluster.directory(0) });
process.once('message', async () => {
  await rig[Symbol.asyncDispose]();
  process.send?.('disposed');
});
