import { join } from 'node:path';
import type { Node, SourceFile } from 'typescript/ast';
import { createFileSystemLayer } from 'typescript/fs';
import { API, type Diagnostic, flattenDiagnosticMessage, type Program } from 'typescript/sync';
import { root } from './program.js';

let api: API | undefined;

/** Returns TypeScript's API. The first call starts the compiler's process, which exits with this one. */
export function compiler(): API {
  return (api ??= new API({ cwd: root }));
}

export function parse(fileName: string, text: string): SourceFile {
  return compiler().createSourceFile(fileName, text).sourceFile;
}

/** Returns a node and all nodes inside it, except inside those that `skips` selects. */
export function nodesIn(node: Node, skips: (node: Node) => boolean = () => false): Node[] {
  if (skips(node)) return [];
  const nodes = [node];
  node.forEachChild((child) => void nodes.push(...nodesIn(child, skips)));
  return nodes;
}

/** Returns the name of a declaration, or an empty string if it has none. */
export function nameOf(node: Node): string {
  return (node as { name?: Node }).name?.getText() ?? '';
}

/** Code that compiles with these options also compiles with more lenient ones. */
const strictFlags =
  '--module nodenext --target es2022 --lib es2023,esnext.disposable --types node --strict --exactOptionalPropertyTypes --skipLibCheck --noEmit';

/**
 * Returns a program of modules in the package's folder, where `conclave` resolves to `dist`.
 *
 * @param files the text of each module by its relative path. Nothing is written to disk.
 * @param flags further flags of `tsc`
 */
export function programOf(files: ReadonlyMap<string, string>, ...flags: readonly string[]): Program {
  const entries = [...files].map(([path, text]) => [join(root, path), text] as const);
  const { options } = compiler().parseCommandLine([...strictFlags.split(' '), ...flags]);
  const { operation } = compiler().createSnapshot({
    fileSystem: createFileSystemLayer(entries),
    createPrograms: [{ rootFiles: entries.map(([path]) => path), compilerOptions: options }],
  });
  return operation.createdPrograms[0];
}

export function diagnosticsOf(program: Program, path: string): Diagnostic[] {
  const file = join(root, path);
  return [...program.getSyntacticDiagnostics(file), ...program.getSemanticDiagnostics(file)];
}

export function errorsOf(program: Program, path: string): string[] {
  return diagnosticsOf(program, path).map((each) => flattenDiagnosticMessage(each, '\n'));
}
