import { randomUUID } from 'node:crypto';
import type { DynamicModule, INestApplicationContext, ModuleMetadata, Type } from '@nestjs/common';
import { NestFactory } from '@nestjs/core';
import { sleep } from '../../../src/base/runtime.js';
import {
  type AsyncMethodDecorator,
  ConclaveModule,
  type ConclaveModuleOptions,
} from '../../../src/integrations/nestjs/index.js';
import type { World } from '../../../src/testing/index.js';

export interface Service {
  run(...args: unknown[]): Promise<unknown>;
}

/** Creates a class `Orders` whose `run` method is decorated in the compiler's order, from last to first. */
export function service(
  decorators: readonly (MethodDecorator | AsyncMethodDecorator)[],
  body: (...args: never[]) => unknown = () => {},
): Type<Service> {
  class Orders {
    async run(...args: unknown[]): Promise<unknown> {
      return body(...(args as never[]));
    }
  }
  const { prototype } = Orders;
  const plain = Object.getOwnPropertyDescriptor(prototype, 'run');
  Object.defineProperty(
    prototype,
    'run',
    Reflect.decorate(decorators as MethodDecorator[], prototype, 'run', plain),
  );
  return Orders;
}

export function moduleOf(metadata: Omit<DynamicModule, 'module'>): DynamicModule {
  // oxlint-disable-next-line typescript/no-extraneous-class
  return { module: class AppModule {}, ...metadata };
}

/** Nest applications that share one in-memory engine and run on the virtual time of a World. */
export class Fleet implements AsyncDisposable {
  /** The logged warnings and errors. */
  readonly logged: string[] = [];
  readonly options: ConclaveModuleOptions;
  readonly #world: World;
  readonly #apps: INestApplicationContext[] = [];

  constructor(world: World) {
    this.#world = world;
    this.options = {
      endpoints: `memory:${randomUUID()}`,
      runtime: world.peer().runtime,
      application: 'shop',
    };
  }

  start(
    { imports = [], ...others }: ModuleMetadata,
    options: ConclaveModuleOptions = {},
  ): Promise<INestApplicationContext> {
    return this.startBare({
      imports: [...imports, ConclaveModule.forRoot({ ...this.options, ...options })],
      ...others,
    });
  }

  /** Starts an application without adding `ConclaveModule`. */
  async startBare(metadata: ModuleMetadata): Promise<INestApplicationContext> {
    const record = (message: unknown): void => void this.logged.push(String(message));
    const logger = { log: () => {}, warn: record, error: record };
    const app = await NestFactory.createApplicationContext(moduleOf(metadata), {
      logger,
      abortOnError: false,
    });
    this.#apps.push(app);
    await this.#world.settle();
    return app;
  }

  pause(ms: number): Promise<void> {
    return sleep(this.options.runtime!, ms);
  }

  async [Symbol.asyncDispose](): Promise<void> {
    for (const app of this.#apps) await this.#world.run(app.close());
  }
}
