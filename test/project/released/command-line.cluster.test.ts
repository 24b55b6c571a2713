import { execFile } from 'node:child_process';
import { rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { Cluster } from '../../support/rig/cluster.js';
import { refusingEndpoint } from '../../support/rig/ports.js';
import { programFolder } from '../program.js';
import { commandLines, record } from './command-lines.js';
import { fieldsOf, missingFrom } from './fields.js';
import { current, releases } from './released.js';

/**
 * With `CONCLAVE_RECORD=COMMIT`, the tests run that release instead of the current CLI, and record the fields
 * that it adds.
 */
const recording = releases.find(({ commit }) => commit === process.env['CONCLAVE_RECORD']);

/** `follow N CMD` terminates CMD with a signal once it has printed N lines. */
const follow = `#!/bin/bash
lines=$1; shift
output=$(mktemp)
"$@" >"$output" & program=$!
while kill -0 $program 2>/dev/null && [ "$(wc -l <"$output")" -lt "$lines" ]; do sleep 0.02; done
kill $program 2>/dev/null
wait $program; status=$?
cat "$output"; rm "$output"
exit $status
`;

let cluster: Cluster;
let folder: string;
let env: Record<string, string | undefined>;

beforeAll(async () => {
  cluster = await Cluster.start();
  folder = programFolder((recording ?? current).folder);
  writeFileSync(join(folder, 'follow'), follow, { mode: 0o755 });
  env = {
    ...process.env,
    PATH: `${folder}:${process.env['PATH'] ?? ''}`,
    CONCLAVE_ENDPOINTS: cluster.endpoints.join(','),
    NOBODY: await refusingEndpoint(),
  };
});
afterAll(async () => {
  await cluster.dispose();
  rmSync(folder, { recursive: true });
});

const cases = commandLines()
  .map(([command, results], index) => [command, results, index] as const)
  .filter(([, [first]]) => !recording || !first || recording.isAtLeast(first.commit));

it.each(cases)('keeps its exit status and JSON fields: %s', async (command, recorded, index) => {
  const { status, fields, stderr } = await run(command);
  const results = [...recorded];
  const added = missingFrom(
    recorded.flatMap((each) => each.fields),
    fields,
  ).sort();
  if (recording && (results.length === 0 || added.length > 0)) {
    const result = { commit: recording.commit, status, fields: added };
    record(index, result);
    results.push(result);
  }
  expect(new Set(results.map((each) => each.status)), stderr).toEqual(new Set([status]));
  const promised = results.filter(({ commit }) => recording?.isAtLeast(commit) ?? true);
  expect(
    missingFrom(
      fields,
      promised.flatMap((each) => each.fields),
    ),
  ).toEqual([]);
});

function run(command: string): Promise<{ status: number; fields: string[]; stderr: string }> {
  return new Promise((resolve) => {
    const child = execFile('bash', ['-c', command], { cwd: folder, env }, (error, stdout, stderr) => {
      const lines = stdout.split('\n').filter((line) => line !== '');
      const isJson = lines.every((line) => line.startsWith('{'));
      const fields = isJson ? lines.flatMap((line) => fieldsOf(JSON.parse(line))) : [];
      resolve({ status: error === null ? 0 : Number(error.code ?? Number.NaN), fields, stderr });
    });
    child.stdin?.end();
  });
}
