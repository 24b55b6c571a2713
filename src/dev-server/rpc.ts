import type { DescMethod, DescService, Message, MessageInitShape, MessageShape } from '@bufbuild/protobuf';
import type { GenMessage } from '@bufbuild/protobuf/codegenv2';
import { asTransportError } from '../transport/etcd/transport-error.js';
import { TransportError } from '../store/transport.js';
import type { Method } from './methods.js';

/** An API method and its handler, independent of the protocol used to call it. */
export interface Rpc extends Method {
  /** Whether the method can return multiple messages. */
  readonly isStream: boolean;
  /** Starts serving a call. It does not send a response or end the call before it returns. */
  serve(caller: RpcCaller<object>): Requests<object>;
}

/** A response to encode. Omitted fields are zero. */
export type Encodable<Response extends Message> = MessageInitShape<GenMessage<Response>>;

/** The handlers of all methods of a service. */
export type Service<S extends DescService> = {
  readonly [Name in keyof S['method']]: Handler<S['method'][Name]>;
};

type Handler<M extends DescMethod> = M['methodKind'] extends 'unary'
  ? UnaryHandler<MessageShape<M['input']>, MessageInitShape<M['output']>>
  : StreamHandler<MessageShape<M['input']>, MessageInitShape<M['output']>>;

/** An error that the handler throws is sent to the client. */
type UnaryHandler<Request, Response> = (
  request: Request,
  signal: AbortSignal,
) => Response | Promise<Response>;
type StreamHandler<Request, Response> = (caller: RpcCaller<Response>) => Requests<Request>;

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

/** @param handler the entry of a `Service` for this method */
export function rpcOf(method: Method, handler: unknown): Rpc {
  if (method.descriptor.methodKind !== 'unary')
    return { ...method, isStream: true, serve: handler as StreamHandler<object, object> };
  const handle = handler as UnaryHandler<object, object>;
  return {
    ...method,
    isStream: false,
    serve: (caller) => {
      let hasRequest = false;
      return {
        message: (request) => {
          if (hasRequest) return;
          hasRequest = true;
          void respondOnce(caller, () => handle(request, caller.signal));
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
