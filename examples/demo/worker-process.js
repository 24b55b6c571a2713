// Runs one worker as a child process. The parent sends commands and receives events over IPC.
import { connect } from 'conclave';
import { Worker } from './worker.js';

const [name, endpoint, sessionTtlMs, first] = process.argv.slice(2);
process.on('disconnect', () => process.exit(1)); // The parent has exited.

const conclave = await connect({
  endpoints: [endpoint],
  sessionTtlMs: Number(sessionTtlMs),
  dialTimeoutMs: 30_000, // Five processes start concurrently, possibly on a slow machine.
  holder: name,
});
const worker = new Worker(conclave, { name, emit: (event) => process.send(event) });
process.on('message', (command) => worker.handle(command));
await worker.run({ isFirst: first === 'first' });
await conclave.close();
process.disconnect();
process.exit(0);
