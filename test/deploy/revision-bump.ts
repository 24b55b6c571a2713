import { join } from 'node:path';

import { root, run } from '../project/program.js';

/** Runs deploy/revision-bump.sh on the output of `etcdutl snapshot status`. */
export async function revisionBump(status: string): Promise<string> {
  const script = 'printf "%s\\n" "$0" | ./revision-bump.sh';
  return (await run('sh', ['-c', script, status], { cwd: join(root, 'deploy') })).trim();
}
