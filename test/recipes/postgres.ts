import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { root } from '../project/program.js';

export interface Database {
  query(
    text: string,
    values?: readonly bigint[],
  ): Promise<{ readonly rows: readonly unknown[]; readonly rowCount: number | null }>;
  end(): Promise<void>;
}
export interface PostgresServer {
  readonly address: string;
  stop(): Promise<void>;
}

export const missing = 'needs root, to install PostgreSQL';

/** Returns the first SQL block of a page in docs/. */
export function sqlIn(page: string): string {
  return /```sql\n([^]*?)```/.exec(readFileSync(join(root, `docs/${page}.md`), 'utf8'))![1]!;
}

/** @returns undefined if PostgreSQL is not available on this machine */
export async function startPostgres(): Promise<PostgresServer | undefined> {
  const { servers } = (await import(join(root, 'bench/comparison/servers.js'))) as {
    readonly servers: { PostgreSQL(): Promise<PostgresServer> };
  };
  return servers.PostgreSQL().catch((error: unknown) => {
    if (String(error).includes('needs ')) return undefined;
    throw error;
  });
}
