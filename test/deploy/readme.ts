import { readFileSync } from 'node:fs';
import { join } from 'node:path';

import { root } from '../project/program.js';
import { snippetsOf } from '../project/snippets.js';

/** Returns the code block of deploy/README.md that follows the comment. */
export function documentedBlock(comment: string): string {
  const file = 'deploy/README.md';
  const snippets = snippetsOf(file, readFileSync(join(root, file), 'utf8'));
  const snippet = snippets.find(({ comments }) => comments.includes(comment));
  if (!snippet) throw new Error(`${file} has no block "${comment}"`);
  return snippet.code;
}

/** The commands that enable authentication, with a user for the client and the backup certificates. */
export const enableAuthentication: readonly (readonly string[])[] = [
  ...documentedBlock('commands: backup user').trim().split('\n'),
  'etcdctl role add conclave',
  'etcdctl role grant-permission conclave --prefix=true readwrite conclave/',
  'etcdctl user add conclave --no-password',
  'etcdctl user grant-role conclave conclave',
  'etcdctl user add root:secret',
  'etcdctl user grant-role root root',
  'etcdctl auth enable',
].map((line) => line.split(' '));
