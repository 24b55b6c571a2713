// A project of its own: shop.cluster.test.ts compiles it against the packed package.
import { once } from 'node:events';
import { Controller, Get, Injectable, Module, Param, Post } from '@nestjs/common';
import { NestFactory } from '@nestjs/core';
import { HealthCheckService, TerminusModule } from '@nestjs/terminus';
import { Conclave, type Delivery, type Leadership } from 'conclave';
import {
  ConclaveHealthIndicator,
  ConclaveModule,
  CronOnce,
  currentHold,
  InjectConclave,
  Locked,
  OnLeader,
  Processor,
} from 'conclave/nestjs';

const { replica, ledger, night, hasHooks, connection } = JSON.parse(process.argv[2]);

@Injectable()
class Database {
  private isOpen = true;

  async write(action: string, token?: bigint): Promise<void> {
    if (!this.isOpen) throw new Error('the database is closed');
    const body = JSON.stringify({ replica, action, token: token && Number(token) });
    const { ok } = await fetch(ledger, { method: 'POST', body });
    if (!ok) throw new Error('fenced out');
  }

  async onModuleDestroy(): Promise<void> {
    const last = this.write('closed');
    this.isOpen = false;
    await last;
  }
}

@Controller()
class Orders {
  constructor(
    @InjectConclave() private readonly conclave: Conclave,
    private readonly database: Database,
    private readonly health: HealthCheckService,
    private readonly indicator: ConclaveHealthIndicator,
  ) {}

  @Locked((account: string) => `accounts/${account}`)
  @Post(':account/:order')
  async pay(@Param('account') account: string, @Param('order') order: string): Promise<void> {
    const { fencingToken } = currentHold();
    await this.database.write(`paying ${order}`, fencingToken);
    await this.database.write(`paid ${order}`, fencingToken);
    await this.conclave.queue<string>('mails').enqueue(order);
  }

  @Get('health')
  check(): Promise<unknown> {
    return this.health.check([() => this.indicator.isHealthy()]);
  }
}

@Injectable()
class BackOffice {
  constructor(private readonly database: Database) {}

  @Processor('mails')
  async send({ value }: Delivery<string>): Promise<void> {
    await this.database.write(`sending ${value}`);
    await this.database.write(`sent ${value}`);
  }

  @CronOnce('nightly', night)
  async nightly({ id }: Delivery): Promise<void> {
    await this.database.write(id);
  }

  @OnLeader('scheduler')
  async lead({ signal }: Leadership): Promise<void> {
    await Promise.all([once(signal, 'abort'), this.database.write('leads')]);
    await this.database.write('resigns');
  }
}

@Module({
  imports: [
    ConclaveModule.forRoot({ ...connection, application: 'shop', drainTimeoutMs: 60_000 }),
    TerminusModule,
  ],
  controllers: [Orders],
  providers: [Database, BackOffice],
})
class Shop {}

async function bootstrap(): Promise<void> {
  const app = await NestFactory.create(Shop, { logger: ['warn', 'error'] });
  if (hasHooks) app.enableShutdownHooks();
  await app.listen(0, '127.0.0.1');
  console.log(`listening on ${await app.getUrl()}`);
}
void bootstrap();
