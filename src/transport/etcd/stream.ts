import type { Stream } from '../../store/transport.js';
import type { ActiveCall } from './calls.js';
import type { GrpcCall } from './grpc-call.js';
import { type RpcDefinition, toFrame } from './wire/rpcs.js';

/** A stream that accepts commands immediately and buffers them until `open` resolves. */
export class EtcdStream<Command> implements Stream<Command> {
  readonly #call: ActiveCall;
  readonly #definition: RpcDefinition<Command, unknown>;
  readonly #buffered: Command[] = [];
  #rpc: GrpcCall | undefined;

  constructor(call: ActiveCall, definition: RpcDefinition<Command, unknown>, open: () => Promise<GrpcCall>) {
    this.#call = call;
    this.#definition = definition;
    open()
      .then((rpc) => {
        this.#rpc = rpc;
        for (const command of this.#buffered.splice(0)) this.send(command);
      })
      .catch((error: unknown) => call.fail(error));
  }

  send(command: Command): void {
    if (this.#call.isDone) return;
    if (this.#rpc) this.#rpc.send(toFrame(this.#definition, command));
    else this.#buffered.push(command);
  }

  close(): void {
    this.#call.cancel();
  }
}
