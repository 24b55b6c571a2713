// A Conclave client in a separate process. It uses the built package, as an application would. See
// process-protocol.js for the protocol.
import { connect, put } from '../../../dist/index.js';
import { describe, send, serve, stall } from './process-protocol.js';

/** @typedef {import('../../../dist/index.js').Conclave} Conclave */
/** @typedef {import('../../../dist/index.js').Hold} Hold */

/** @type {Conclave} */
let conclave;
/** @type {Map<string, Hold>} */
const holds = new Map();

/** @type {Record<string, (args: any) => unknown>} */
const commands = {
  async connect({ options, folder }) {
    const other = folder && (await import(`${folder}/dist/index.js`));
    conclave = await (other ?? { connect }).connect(options);
  },

  async acquire({ place, timeoutMs }) {
    const hold = await conclave.mutex(place).acquire({ timeoutMs });
    holds.set(hold.key, hold);
    hold.signal.addEventListener('abort', () => send({ event: 'lost', key: hold.key }));
    return hold.toJSON();
  },

  async campaign({ name, value }) {
    const leadership = await conclave.election(name).campaign(value);
    holds.set(leadership.key, leadership);
    leadership.signal.addEventListener('abort', () => send({ event: 'lost', key: leadership.key }));
    return leadership.toJSON();
  },

  async receive({ name }) {
    return (await conclave.queue(name).receive()).toJSON();
  },

  async release({ key }) {
    const hold = holds.get(key);
    holds.delete(key);
    await hold?.release();
  },

  isHeld: ({ key }) => holds.get(key)?.isHeld() ?? false,

  /**
   * Pauses this process with SIGSTOP. On resume, it records the state of each hold before any timer, socket
   * or promise callback runs. It then writes with guards that were created before the pause.
   */
  async stall({ marks }) {
    const all = [...holds.values()];
    const guards = all.map((hold) => hold.guard());
    const before = all.map((hold) => hold.isHeld());
    const stalledMs = stall();
    const after = all.map((hold) => ({
      abortedBefore: hold.signal.aborted,
      held: hold.isHeld(),
      aborted: hold.signal.aborted,
    }));
    const writes = await Promise.all(
      guards.map((guard, i) => conclave.store.txn({ if: guard, then: [put(`${marks}/${i}`, 'late')] })),
    );
    const commits = await Promise.all(
      all.map((hold, i) =>
        hold.commit([put(`${marks}/commit/${i}`, 'late')]).then(() => 'accepted', describe),
      ),
    );
    return { before, stalledMs, after, accepted: writes.map(({ succeeded }) => succeeded), commits };
  },

  /** Windows cannot send signals. */
  emitSignal: ({ name }) => process.emit(name),

  async close() {
    await conclave.close();
  },
};

serve(commands, () => conclave.close());
