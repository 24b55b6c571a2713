import { readFileSync } from 'node:fs';
import typescript from 'typescript';
import { describe, expect, it } from 'vitest';
import { rules } from '../history/rules.js';
import { workloadNamed } from '../simulation/workloads.js';
import { applyEdit, type Edit, editsOf } from './mutant.js';
import { mutants, testedMutants } from './mutants.js';
import { testFilesById } from './test-ids.js';

describe('a mutant', () => {
  it('has a unique name, and a test or a seed that kills it', () => {
    expect(new Set(mutants.map(({ name }) => name)).size).toBe(mutants.length);
    for (const { name, test, simulation } of mutants) {
      expect(test ?? simulation, name).toBeDefined();
      if (!simulation) continue;
      expect(workloadNamed(simulation.workload).name).toBe(simulation.workload);
      expect(Object.keys(rules), name).toContain(simulation.rule.split(' ')[0]);
    }
  });

  it('names a test that exists and needs no etcd, and every test id is used', () => {
    const used = new Set(testedMutants.map(({ test }) => test));
    expect([...testFilesById('.').keys()].sort()).toEqual([...used].sort());
  });

  it('has a pattern that occurs once, and a replacement that uses only names in scope', () => {
    const brokenFiles = new Map<string, string>();
    for (const mutant of mutants) {
      const texts = new Map<string, string>();
      for (const edit of editsOf(mutant)) {
        const text = applyEdit(texts.get(edit.file) ?? readFileSync(edit.file, 'utf8'), edit);
        texts.set(edit.file, text);
        if (bringsNames(edit)) brokenFiles.set(`${mutant.name}.ts`, text);
      }
    }
    expect(unknownNames(brokenFiles)).toEqual([]);
  });
});

const keywords =
  'as|async|await|break|const|continue|else|false|for|if|in|let|of|return|this|true|undefined|void';

function bringsNames({ find, replace }: Edit): boolean {
  const name = new RegExp(`(?<![.\\w])(?!(?:${keywords})\\b)[a-z]\\w*`, 'g');
  const known = new Set(find.match(name));
  return (replace.match(name) ?? []).some((each) => !known.has(each));
}

/**
 * Returns the names that a file neither declares nor imports. Such a name would fail a test regardless of its
 * assertions.
 */
function unknownNames(files: ReadonlyMap<string, string>): string[] {
  const target = typescript.ScriptTarget.ESNext;
  const options = { target, noLib: true, noResolve: true, types: [] };
  const getSourceFile = (name: string): typescript.SourceFile | undefined => {
    const text = files.get(name);
    return text === undefined ? undefined : typescript.createSourceFile(name, text, target);
  };
  const host = { ...typescript.createCompilerHost(options), getSourceFile };
  const cannotFindName = [2304, 2552, 2662, 2663, 18004];
  return typescript
    .createProgram([...files.keys()], options, host)
    .getSemanticDiagnostics()
    .filter(({ code }) => cannotFindName.includes(code))
    .map(({ file, start = 0, length = 0 }) => [file?.fileName, file?.text.slice(start, start + length) ?? ''])
    .filter(([, name = '']) => /^[a-z]/.test(name) && !(name in globalThis))
    .map(([mutant, name]) => `${mutant} uses ${name}`);
}
