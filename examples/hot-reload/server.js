// An HTTP server that reloads its configuration without a restart.
//
//   node examples/hot-reload/server.js                         # in-memory engine: serves only the fallback
//   node examples/hot-reload/server.js http://127.0.0.1:2379   # etcd
//   etcdctl put config_key '{"config1":"a","config2":"b"}'
//
// It responds to each request with the current configuration, and prints each change.
import { createServer } from 'node:http';
import { connect } from 'conclave';

/** A Standard Schema for `{ config1, config2 }`. A zod, valibot or arktype schema works too. */
const appConfig = {
  '~standard': {
    version: 1,
    vendor: 'example',
    validate(value) {
      const invalid = ['config1', 'config2'].filter((name) => typeof value?.[name] !== 'string');
      if (invalid.length === 0) return { value: { config1: value.config1, config2: value.config2 } };
      return { issues: invalid.map((name) => ({ message: 'expected a string', path: [name] })) };
    },
  },
};

/**
 * @param {import('conclave').Conclave} conclave
 * @param {AbortSignal} signal
 * @param {(line: string) => void} print
 */
export async function serve(conclave, signal, print) {
  const fallback = { config1: 'default', config2: 'default' };
  const config = conclave.config({ path: 'config_key' }, { schema: appConfig, fallback });
  await config.ready();
  // Read `config.current` on every use instead of keeping a copy.
  const server = createServer((_request, response) => response.end(JSON.stringify(config.current)));
  await new Promise((resolve) => server.listen(0, '127.0.0.1', () => resolve(undefined)));
  print(`listening on http://127.0.0.1:${server.address().port}`);

  const changes = async () => {
    for await (const { config1, config2 } of config.changes({ signal })) {
      print(`loaded: config1=${config1} config2=${config2}`);
    }
  };
  const errors = async () => {
    for await (const problem of config.errors({ signal })) print(`ignored: ${problem.message}`);
  };
  try {
    await Promise.all([changes(), errors()]);
  } catch (error) {
    if (!signal.aborted) throw error;
  } finally {
    await new Promise((resolve) => server.close(resolve));
    await config.close();
  }
}

if (process.argv[1] === import.meta.filename) {
  const conclave = await connect(process.argv[2] ?? 'memory:');
  const serving = serve(conclave, conclave.stopping, (line) => console.log(line));
  conclave.shutdownOnSignals({ onDrain: () => serving });
  await serving;
}
