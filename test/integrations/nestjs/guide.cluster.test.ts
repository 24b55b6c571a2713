import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { type Conclave, connect } from '../../../src/index.js';
import { RecipePrograms } from '../../recipes/recipe-programs.js';
import { Cluster } from '../../support/rig/cluster.js';
import { installTimeoutMs } from '../../support/rig/packages.js';
import { installNest } from './packages.js';

let cluster: Cluster;
let conclave: Conclave;

beforeAll(async () => {
  cluster = await Cluster.start();
  conclave = await connect({ endpoints: cluster.endpoints, sessionTtlMs: 60_000 });
});

afterAll(async () => {
  await conclave.close();
  await cluster.dispose();
});

/**
 * Returns code that adds a provider to the guide's module. Its job waits for a lock after the shutdown has
 * started, and first repeats the signal, as npm does.
 */
function mailer(name: string, signal: string): string {
  return `class Mailer {
    constructor(conclave) { this.conclave = conclave; }
    async send({ signal, stopping }) {
      console.log('sending');
      await new Promise((resolve) => stopping.addEventListener('abort', resolve));
      process.kill(process.pid, '${signal}');
      console.log('stopping');
      return this.conclave.mutex('${name}').run(() => ({ isAborted: signal.aborted }));
    }
    onModuleDestroy() { console.log('destroyed'); }
  }
  Reflect.decorate([Processor('${name}')], Mailer.prototype, 'send', Object.getOwnPropertyDescriptor(Mailer.prototype, 'send'));
  const { Conclave } = await import('conclave');
  Reflect.getMetadata('providers', AppModule).push({ provide: Mailer, inject: [Conclave], useFactory: (c) => new Mailer(c) });`;
}

describe.each([11, 12] as const)('on Nest %i', (nest) => {
  let programs: RecipePrograms;

  beforeAll(async () => {
    programs = new RecipePrograms({ endpoint: cluster.endpoints[0]!, packages: await installNest(nest) });
    return () => programs[Symbol.asyncDispose]();
  }, installTimeoutMs);

  it('the exception filter turns a lock timeout into a 503 that does not name the holder', async () => {
    const { url } = await programs.serve('guide/nestjs#3');
    await using hold = await conclave.mutex('stock').acquire();

    const response = await fetch(`${url}/recount`, { method: 'POST' });

    expect([response.status, response.headers.get('retry-after')]).toEqual([503, '1']);
    expect(await response.text()).not.toMatch(new RegExp(`stock|${hold.key}|${process.pid}`));
  });

  it.concurrent.for([
    { signal: 'SIGUSR2', hasHooks: false },
    { signal: 'SIGTERM', hasHooks: true },
  ] as const)(
    'lets a job finish on a repeated $signal (shutdown hooks: $hasHooks)',
    async ({ signal, hasHooks }, { expect }) => {
      const name = `mails-${nest}-${signal}`;
      const { program, url } = await programs.serve('guide/nestjs#3', {
        'Locked } from': 'Locked, Processor } from',
        'sessionTtlMs: 60000': 'sessionTtlMs: 60000, drainTimeoutMs: 60000',
        'await app.listen(': `${hasHooks ? 'app.enableShutdownHooks();' : ''} await app.listen(`,
        'const app = ': `${mailer(name, signal)}\nconst app = `,
      });
      const mails = conclave.queue(name);
      await using gate = await conclave.mutex(name).acquire();
      const { id } = await mails.enqueue(null);
      await program.printed('sending');

      program.child.kill(signal);
      await program.printed('stopping');
      if (hasHooks) expect((await fetch(url)).headers.get('connection')).toBe('close');
      await gate.release();

      expect(await mails.waitFor(id)).toMatchObject({ result: { isAborted: false } });
      expect((await program.ended).stderr).toBe('');
      expect(program.child.signalCode).toBe(signal);
      expect(program.stdout.includes('destroyed')).toBe(hasHooks);
    },
  );
});
