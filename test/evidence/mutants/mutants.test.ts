import { readFileSync } from 'node:fs';
import typescript from 'typescript';
import { describe, expect, it } from 'vitest';
import { rules } from '../history/rules.js';
import { simulatedWorkloadNamed } from '../simulation/workloads.js';
import { applyEdits, type Edit } from './edit.js';
import { editsOf, isTested } from './mutant.js';
import { mutants } from './mutants.js';
import { testFilesById } from './test-ids.js';

describe('a mutant', () => {
  it('has a unique name, and a test or a simulation that kills it', () => {
    expect(new Set(mutants.map(({ name }) => name)).size).toBe(mutants.length);
    for (const { name, test, simulation } of mutants) {
      expect(test ?? simulation, name).toBeDefined();
      if (!simulation) continue;
      expect(simulatedWorkloadNamed(simulation.workload).name).toBe(simulation.workload);
      expect(Object.keys(rules), name).toContain(simulation.rule.split(' ')[0]);
    }
  });

  it('names a test that exists and needs no etcd, and every test id is used', () => {
    const used = new Set(mutants.filter(isTested).map(({ test }) => test));
    expect([...testFilesById('.').keys()].sort()).toEqual([...used].sort());
  });

  it('has a pattern that occurs once, and a replacement that parses and uses only names in scope', () => {
    expect(
      mutants.flatMap((mutant) => problemsOf(editsOf(mutant)).map((problem) => `${mutant.name}: ${problem}`)),
    ).toEqual([]);
  });
});

const keywords =
  'as|async|await|break|const|continue|else|false|for|if|in|let|of|return|this|true|undefined|void';

function introducesNames({ find, replace }: Edit): boolean {
  const name = new RegExp(`(?<![.\\w])(?!(?:${keywords})\\b)[a-z]\\w*`, 'g');
  const known = new Set(find.match(name));
  return (replace.match(name) ?? []).some((each) => !known.has(each));
}

/** Returns stale patterns, syntax errors and undeclared names. The last two would fail a test regardless of its assertions. */
function problemsOf(edits: readonly Edit[]): string[] {
  try {
    return [...applyEdits(edits, (file) => readFileSync(file, 'utf8'))].flatMap(([file, text]) => {
      const program = programOf(text);
      if (program.getSyntacticDiagnostics().length > 0)
        return [`${file} does not parse after the replacement`];
      return edits.some(introducesNames)
        ? unknownNames(program).map((name) => `${name} is not in scope`)
        : [];
    });
  } catch (error) {
    return [String(error)];
  }
}

function programOf(text: string): typescript.Program {
  const target = typescript.ScriptTarget.ESNext;
  const options = { target, noLib: true, noResolve: true, types: [] };
  const parsing = { languageVersion: target, jsDocParsingMode: typescript.JSDocParsingMode.ParseNone };
  const file = typescript.createSourceFile('mutant.ts', text, parsing);
  const host = {
    ...typescript.createCompilerHost(options),
    getSourceFile: () => file,
    fileExists: () => false,
    directoryExists: () => false,
  };
  return typescript.createProgram([file.fileName], options, host);
}

function unknownNames(program: typescript.Program): string[] {
  const cannotFindName = [2304, 2552, 2662, 2663, 18004];
  return program
    .getSemanticDiagnostics()
    .filter(({ code }) => cannotFindName.includes(code))
    .map(({ file, start = 0, length = 0 }) => file?.text.slice(start, start + length) ?? '')
    .filter((name) => /^[a-z]/.test(name) && !(name in globalThis));
}
