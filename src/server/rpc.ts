import { asTransportError } from '../etcd/transport-error.js';
import { TransportError } from '../store/transport.js';
import type { Message, SaidOf, ValuesOf } from './message.js';

/** An API method, independent of the protocol used to call it. */
export interface Rpc extends RpcName {
  /** Whether the method can return multiple messages. */
  readonly isStream: boolean;
  /** Starts serving a call. It does not send a response or end the call before it returns. */
  serve(caller: Caller<object>): Requests<object>;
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
export interface Caller<Response> {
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
  answer: (request: ValuesOf<Request>, signal: AbortSignal) => SaidOf<Response> | Promise<SaidOf<Response>>,
): Rpc {
  return {
    ...name,
    isStream: false,
    serve: (caller) => {
      let isAsked = false;
      return {
        message: (request) => {
          if (isAsked) return;
          isAsked = true;
          void answerOnce(caller, () => answer(request as ValuesOf<Request>, caller.signal));
        },
        end: () => {
          if (!isAsked) caller.end(new TransportError('internal', 'the request has no message'));
        },
      };
    },
  };
}

async function answerOnce(caller: Caller<object>, answer: () => object | Promise<object>): Promise<void> {
  try {
    const response = answer();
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
  serve: (caller: Caller<SaidOf<Response>>) => Requests<ValuesOf<Request>>,
): Rpc {
  return { ...name, isStream: true, serve: serve };
}
