// Runs the server of `conclave ui` in its own process, and measures that process on request.
import { connect } from '../../.modules/index.js';
import { serveUi } from '../../.modules/dashboard/ui/ui-server.js';
import { watchForBlocks } from '../comparison/event-loop-blocks.js';

const conclave = await connect(process.argv[2]);
const { url } = await serveUi(conclave, { host: '127.0.0.1', port: 0 });
let blocks;

const commands = {
  start() {
    blocks = watchForBlocks();
    return 0;
  },
  stop: () => blocks.stop(),
  heap() {
    globalThis.gc();
    return process.memoryUsage().heapUsed;
  },
};

process.on('message', (name) => process.send(commands[name]()));
process.on('disconnect', () => process.exit());
process.send(url);
