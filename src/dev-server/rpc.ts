import { asTransportError } from '../transport/etcd/transport-error.js';
import { TransportError } from '../store/transport.js';
import type { Message, EncodableOf, ValuesOf } from './message.js';

/** An API method, independent of the protocol used to call it. */
export interface Rpc extends RpcName {
  /** Whether the method can return multiple messages. */
  readonly isStream: boolean;
  /** Starts serving a call. It does not send a response or end the call before it returns. */
  serve(caller: RpcCaller<object>): Requests<object>;
}

interface RpcName<Request extends Message = Message, Response extends Message = Message> {
  /** The gRPC path, such as `/etcdserverpb.KV/Range`. */
  readonly path: string;
  /** The JSON gateway paths. Empty if etcd has none for this method. */
  readonly httpPaths: readonly string[];
  readonly request: Request;
  readonly response: Response;
}

/** The client of a call. */
export interface RpcCaller<Response> {
  send(response: Response): void;
  /** Ends the call, with an error if it failed. Called once, after all responses. */
  end(error?: TransportError): void;
  /** Aborts when the client stops waiting. */
  readonly signal: AbortSignal;
}

/** Receives the messages that the client sends. */
export interface Requests<Request> {
  message(request: Request): void;
  /** Called when the client has finished sending. */
  end(): void;
}

/** Defines a method with one request and one response. An error thrown by `handle` is sent to the client. */
export function unary<Request extends Message, Response extends Message>(
  name: RpcName<Request, Response>,
  handle: (
    request: ValuesOf<Request>,
    signal: AbortSignal,
  ) => EncodableOf<Response> | Promise<EncodableOf<Response>>,
): Rpc {
  return {
    ...name,
    isStream: false,
    serve: (caller) => {
      let hasRequest = false;
      return {
        message: (request) => {
          if (hasRequest) return;
          hasRequest = true;
          void respondOnce(caller, () => handle(request as ValuesOf<Request>, caller.signal));
        },
        end: () => {
          if (!hasRequest) caller.end(new TransportError('internal', 'the request has no message'));
        },
      };
    },
  };
}

async function respondOnce(caller: RpcCaller<object>, handle: () => object | Promise<object>): Promise<void> {
  try {
    const response = handle();
    // Await only if necessary, so that responses are sent in request order.
    caller.send(response instanceof Promise ? await response : response);
    caller.end();
  } catch (error) {
    caller.end(asTransportError(error));
  }
}

/** Defines a bidirectional streaming method. */
export function stream<Request extends Message, Response extends Message>(
  name: RpcName<Request, Response>,
  serve: (caller: RpcCaller<EncodableOf<Response>>) => Requests<ValuesOf<Request>>,
): Rpc {
  return { ...name, isStream: true, serve };
}
