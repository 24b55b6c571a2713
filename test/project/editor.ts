import { join } from 'node:path';
import ts from 'typescript';
import { root } from './program.js';
import { compilerOptions } from './released/declarations.js';

/** The language service that editors use, on programs that import the built package. It checks each on demand. */
export class Editor {
  readonly #files = new Map<string, string>();
  readonly #service = ts.createLanguageService({
    ...ts.sys,
    useCaseSensitiveFileNames: () => ts.sys.useCaseSensitiveFileNames,
    getCompilationSettings: () => compilerOptions,
    getDefaultLibFileName: ts.getDefaultLibFilePath,
    getProjectVersion: () => String(this.#files.size),
    getScriptFileNames: () => [...this.#files.keys()],
    getScriptVersion: () => '',
    getScriptSnapshot: (path) => ts.ScriptSnapshot.fromString(this.#files.get(path) ?? read(path)),
  });

  /** Adds a module and returns its path. Open all modules before the first query, so that they share a program. */
  open(text: string): string {
    // TypeScript uses forward slashes on Windows too.
    const path = join(root, `editor-${this.#files.size}.ts`).replaceAll('\\', '/');
    this.#files.set(path, text);
    return path;
  }

  errors(path: string): string[] {
    return [
      ...this.#service.getSyntacticDiagnostics(path),
      ...this.#service.getSemanticDiagnostics(path),
    ].map(({ messageText }) => ts.flattenDiagnosticMessageText(messageText, '\n'));
  }

  /** Returns the hover text of the last call of `name`. */
  hover(path: string, name: string): { signature: string; summary: string; example: string } {
    const calls = [...this.#files.get(path)!.matchAll(new RegExp(`\\b${name}[(<]`, 'g'))];
    if (calls.length === 0) throw new Error(`${name} is not called in:\n${this.#files.get(path)}`);
    const info = this.#service.getQuickInfoAtPosition(path, calls.at(-1)!.index);
    return {
      signature: ts.displayPartsToString(info?.displayParts),
      summary: ts.displayPartsToString(info?.documentation),
      example: ts.displayPartsToString(info?.tags?.find((tag) => tag.name === 'example')?.text),
    };
  }

  /** Returns the completions at the end of a module that are struck out. */
  struckOut(path: string): string[] {
    const { entries } = this.#service.getCompletionsAtPosition(path, this.#files.get(path)!.length, {
      includeCompletionsWithInsertText: true,
    })!;
    return entries.filter((each) => each.kindModifiers?.includes('deprecated')).map((each) => each.name);
  }

  close(): void {
    this.#service.dispose();
  }
}

/** Omits the doc comments of other packages, which are slow to parse. */
function read(path: string): string {
  const text = ts.sys.readFile(path) ?? '';
  return path.includes('/node_modules/') ? text.replace(/^ *\/\*\*.*?\*\//gms, '') : text;
}
