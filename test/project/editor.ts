import { join } from 'node:path';
import * as ts from 'typescript/ast';
import type { Program } from 'typescript/sync';
import { errorsOf, nameOf, nodesIn, programOf } from './compiler.js';
import { examplesOf } from './doc-examples.js';
import { root } from './program.js';

/** What an editor shows for programs that import the built package. It checks each on demand. */
export class Editor {
  readonly #files = new Map<string, string>();
  #opened: Program | undefined;

  get #program(): Program {
    return (this.#opened ??= programOf(this.#files));
  }

  /** Adds a module and returns its path. Open all modules before the first query, because they share a program. */
  open(text: string): string {
    const path = `editor-${this.#files.size}.ts`;
    this.#files.set(path, text);
    return path;
  }

  errors(path: string): string[] {
    return errorsOf(this.#program, path);
  }

  /** Returns the signature that the last call of `name` resolves to, and the doc comment of that overload. */
  hover(path: string, name: string): { signature: string; summary: string; example: string } {
    const call = nodesIn(this.#program.getSourceFile(join(root, path))!)
      .filter(ts.isCallExpression)
      .findLast(({ expression }) => (nameOf(expression) || expression.getText()) === name);
    if (!call) throw new Error(`${name} is not called in:\n${this.#files.get(path)}`);
    const { checker } = this.#program.getProject();
    const signature = checker.getResolvedSignature(call);
    const declaration = signature.declaration!.resolve()!;
    return {
      signature: checker.signatureToString(signature),
      summary: ts.getTextOfJSDocComment(declaration.jsDoc?.at(-1)?.comment) ?? '',
      example: examplesOf(declaration).join('\n'),
    };
  }

  close(): void {
    this.#opened?.dispose();
  }
}
