import { Renewer } from '../core/session/renewer.js';
import type {
  FromThread,
  RenewerSettings,
  Thread,
  ThreadListener,
  ToThread,
} from '../core/session/thread-protocol.js';
import type { Transport } from '../store/transport.js';
import type { PeerRuntime } from './peer-runtime.js';

/**
 * The keep-alive thread of a simulated process. It runs the real `Renewer`, with timers and connections that
 * keep working while the main thread is blocked by `world.stall`.
 */
export class PeerThread {
  readonly runtime: PeerRuntime;
  /** Kills the running thread, if any. The main thread is notified when its event loop next runs. */
  kill: () => void = () => {};
  readonly #main: PeerRuntime;
  readonly #transport: Transport;

  constructor(main: PeerRuntime, runtime: PeerRuntime, transport: Transport) {
    this.runtime = runtime;
    this.#main = main;
    this.#transport = {
      endpoints: transport.endpoints,
      unary: (...args) => transport.unary(...args),
      watchStream: (...args) => transport.watchStream(...args),
      keepAliveStream: (...args) => transport.keepAliveStream(...args),
      reset: (endpoint) => transport.reset(endpoint),
      close: async () => {}, // the next thread reuses the network and its faults
    };
  }

  start(settings: RenewerSettings, listener: ThreadListener): Thread {
    const { runtime } = this;
    const events = new Mailbox<FromThread>(this.#main, (message) => listener.message(message));
    const death = new Mailbox<Error>(this.#main, (error) => listener.ended(error));
    const commands = new Mailbox<ToThread>(runtime, (message) => renewer.receive(message));
    const renewer = new Renewer({
      ...settings,
      runtime,
      openTransport: () => this.#transport,
      send: (message) => events.put(message),
    });
    const end = (): Promise<void> => {
      this.kill = () => {};
      commands.close();
      return renewer.close();
    };
    this.kill = () => {
      void end();
      death.put(new Error('the thread was killed'));
    };
    return {
      send: (message) => commands.put(message),
      receive: () => events.take(),
      terminate: () => {
        events.close();
        death.close();
        return end();
      },
    };
  }
}

/**
 * Simulates a message port. Messages are delivered in order when the owner's event loop runs, unless the
 * owner has already taken them.
 */
class Mailbox<Message extends object> {
  readonly #owner: PeerRuntime;
  readonly #deliver: (message: Message) => void;
  #messages: Message[] | undefined = [];

  constructor(owner: PeerRuntime, deliver: (message: Message) => void) {
    this.#owner = owner;
    this.#deliver = deliver;
  }

  put(message: Message): void {
    this.#messages?.push(message);
    this.#owner.afterThisTurn(() => {
      const next = this.take();
      if (next) this.#deliver(next);
    });
  }

  take(): Message | undefined {
    return this.#messages?.shift();
  }

  close(): void {
    this.#messages = undefined;
  }
}
