import { spawnSync } from 'node:child_process';
import { mkdtempDisposableSync, writeFileSync } from 'node:fs';
import { stripTypeScriptTypes } from 'node:module';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { root } from '../../project/program.js';
import { applyEdits } from './edit.js';
import { editsOf, type Mutant } from './mutant.js';

const linter = join(root, 'node_modules/oxlint/bin/oxlint');
const onlyUndefinedNames = {
  env: { builtin: true, node: true },
  categories: { correctness: 'off' },
  rules: { 'no-undef': 'error' },
};

/**
 * Returns the mutants that no longer fit the source, with the reason: a pattern does not occur exactly once, or the
 * result does not parse, or uses a name that is not in scope. Such a mutant would cause another bug than it describes.
 */
export function findStale(mutants: readonly Mutant[]): Map<Mutant, string> {
  using folder = mkdtempDisposableSync(join(tmpdir(), 'conclave-mutants-'));
  const stale = new Map<Mutant, string>();
  const byFile = new Map<string, Mutant>();
  for (const mutant of mutants) {
    try {
      for (const source of applyEdits(editsOf(mutant)).values()) {
        const file = `${byFile.size}.mjs`;
        writeFileSync(join(folder.path, file), stripTypeScriptTypes(source));
        byFile.set(file, mutant);
      }
    } catch (error) {
      stale.set(mutant, String(error));
    }
  }
  if (byFile.size > 0)
    for (const { filename, message } of lint(folder.path)) stale.set(byFile.get(filename)!, message);
  return stale;
}

function lint(cwd: string): readonly { readonly filename: string; readonly message: string }[] {
  writeFileSync(join(cwd, '.oxlintrc.json'), JSON.stringify(onlyUndefinedNames));
  const { stdout } = spawnSync(process.execPath, [linter, '--format=json'], { cwd, encoding: 'utf8' });
  return (JSON.parse(stdout) as { diagnostics: ReturnType<typeof lint> }).diagnostics;
}
