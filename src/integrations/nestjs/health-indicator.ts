import type { Health, HealthOptions } from '../../index.js';
import type { HandlerSupervisor } from './supervisor.js';

export interface HealthStatus extends Health {
  readonly status: 'up' | 'down';
  /** The reason why the status is `down`. */
  readonly message?: string;
}

/**
 * A health indicator for `HealthCheckService.check` in `@nestjs/terminus`. It also works without that
 * package.
 */
export class ConclaveHealthIndicator {
  readonly #supervisor: HandlerSupervisor;

  /** @internal Nest creates and injects the instance. */
  constructor(supervisor: HandlerSupervisor) {
    this.#supervisor = supervisor;
  }

  /**
   * Reports `down` if etcd is unreachable, a handler has stopped permanently, or a shutdown has started.
   *
   * @param key the name of the indicator in the health report
   * @throws TypeError or RangeError for invalid options
   */
  async isHealthy(key = 'conclave', options: HealthOptions = {}): Promise<Record<string, HealthStatus>> {
    const health = await this.#supervisor.conclave.health(options);
    const message =
      this.#supervisor.problem ?? (health.connected ? undefined : 'a read from etcd failed or timed out');
    return {
      [key]: message === undefined ? { status: 'up', ...health } : { status: 'down', message, ...health },
    };
  }
}
