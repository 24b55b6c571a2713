// Runs a scenario in a `World`, and counts the library's steps. One virtual millisecond is one turn of the event
// loop. The latency is constant, so the responses to concurrent requests all arrive in the same turn.
import { loadInstrumented } from './instrument.js';
import { loadScenario } from './scenario.js';

/** The simulated event loop is busy after this many steps, as the real one is after 10 ms. */
const busySteps = 10_000;
/** As in `systemRuntime`. */
const maxResumedPerTurn = 100;
/** The cost of decoding a key that etcd sent. A `World` skips the wire format. */
const stepsPerKey = 10;

/** The tally of the current turn, or undefined while the simulated etcd runs. */
let turn;
/** The requests of the current phase. */
let requests = 0;
const { library, files } = await loadInstrumented((file, steps = 1) => turn?.add(file, steps));
const decoding = files.push('decoding') - 1;

class Tally {
  steps = 0;
  byFile = new Uint32Array(files.length);

  add(file, steps) {
    this.steps += steps;
    this.byFile[file] += steps;
  }

  busiest() {
    const top = [...this.byFile.entries()].sort(([, a], [, b]) => b - a).slice(0, 4);
    return top.map(([file, steps]) => `${files[file]} ${steps}`).join(', ');
  }
}

/** Returns the requests of each phase, and its steps in total and in its longest turn. Calls must not overlap. */
export async function countSteps(name, size) {
  const run = await loadScenario(name);
  const drain = () => new Promise((resolve) => queueMicrotask(() => process.nextTick(resolve)));
  const world = await library.World.open({ members: 1, trace: false, drain });
  const script = world.peer();
  const phases = {};
  let [total, longest] = [new Tally(), new Tally()];
  const waiting = [];

  function endTurn() {
    if (turn.steps === 0) return;
    turn.byFile.forEach((steps, file) => total.add(file, steps));
    if (turn.steps > longest.steps) longest = turn;
    turn = new Tally();
  }
  function nextTurn() {
    script.runtime.setTimer(1, nextTurn);
    endTurn();
    for (const resume of waiting.splice(0, maxResumedPerTurn)) resume();
  }
  function untilLoopTurns() {
    if (waiting.length === 0 && turn.steps < busySteps) return undefined;
    return new Promise((resume) => waiting.push(resume));
  }
  async function phase(title, work) {
    await world.sleep(script, 1);
    [total, longest, requests] = [new Tally(), new Tally(), 0];
    const result = await work();
    await world.sleep(script, 1);
    phases[title] = {
      requests,
      steps: total.steps,
      maxTurnSteps: longest.steps,
      busiest: total.busiest(),
      busiestInTurn: longest.busiest(),
    };
    return result;
  }

  excludeFromCount(world.engine);
  turn = new Tally();
  nextTurn();
  const running = run(size, {
    connect: async () => connect(world, untilLoopTurns),
    phase,
    sleep: (ms) => world.sleep(script, ms),
    wallNow: () => world.wallNow(),
  });
  await world.run(running, { limitMs: 600_000 });
  return phases;
}

function connect(world, untilLoopTurns) {
  const peer = world.peer();
  const { name, runtime, transport } = peer;
  const inNextTurn = (callback) => void runtime.setTimer(1, callback);
  Object.assign(runtime, { untilLoopTurns, afterArrivals: inNextTurn, afterThisTurn: inNextTurn });
  world.latency(peer, { requestMs: 1, replyMs: 1 });
  transport.sent.push = () => 0; // The world would keep every request for `calls()`.
  const unary = transport.unary.bind(transport);
  transport.unary = async (...args) => {
    requests++;
    const response = await unary(...args);
    turn.add(decoding, stepsPerKey * keysIn(response));
    return response;
  };
  const options = { runtime, holder: name, process: { host: name, pid: 1 }, sessionTtlMs: 60_000 };
  return library.Conclave.over(transport, options);
}

function keysIn({ kvs = [], responses = [] }) {
  return responses.reduce((count, response) => count + keysIn(response), kvs.length);
}

/** The engine shares some helpers with the client. */
function excludeFromCount(engine) {
  const execute = engine.execute.bind(engine);
  engine.execute = (method, request) => {
    const suspended = turn;
    turn = undefined;
    try {
      return execute(method, request);
    } finally {
      turn = suspended;
    }
  };
}
