import { readdirSync, readFileSync } from 'node:fs';
import type { Operation, Violation } from './record.js';

/** The errors that docs/reference/errors.md allows for every method. */
const commonCodes: readonly string[] = ['AUTH', 'CLOSED', 'RESOURCE_EXHAUSTED'];

/** The doc comments of the public asynchronous methods of some classes. */
export class DocumentedErrors {
  /** The `@throws` tags of each method, by `Class.method`. */
  readonly #tags = new Map<string, string>();
  readonly #parents = new Map<string, string>();

  /** Reads the sources of the library. */
  static read(): DocumentedErrors {
    const src = new URL('../../../src/', import.meta.url);
    const files = readdirSync(src, { recursive: true, encoding: 'utf8' }).filter((file) =>
      file.endsWith('.ts'),
    );
    return new DocumentedErrors(files.map((file) => readFileSync(new URL(file, src), 'utf8')));
  }

  constructor(sources: readonly string[]) {
    const classes = /^export (?:abstract )?class (\w+)(?:<[^\n]*?>)?(?: extends (\w+))?(.*?)^\}/gms;
    const methods =
      /^(?: {2}\/\*\*((?:(?!\*\/).)*)\*\/\n)? {2}(?:override )?(async )?\*?(\w+)(?=[<(])(.*?)[{;]$/gms;
    for (const [, owner = '', parent, body = ''] of sources.flatMap((source) => [
      ...source.matchAll(classes),
    ])) {
      if (parent !== undefined) this.#parents.set(owner, parent);
      for (const [, comment = '', isAsync, name, signature = ''] of body.matchAll(methods)) {
        if (
          !(isAsync ?? /\): (Promise|AsyncGenerator)</.test(signature)) ||
          /@(internal|hidden)/.test(comment)
        )
          continue;
        const method = `${owner}.${name}`;
        const tags = /@throws.*/s.exec(comment)?.[0].replace(/\s*\n\s*\*\s*/g, ' ') ?? '';
        this.#tags.set(method, `${this.#tags.get(method) ?? ''} ${tags}`); // overloads
      }
    }
  }

  /** Returns the methods that a class declares, as `Class.method`. */
  methodsOf(owner: string): string[] {
    return [...this.#tags.keys()].filter((method) => method.startsWith(`${owner}.`));
  }

  /** Returns `Class.method` for the class that declares a method, which may be an ancestor of `owner`. */
  resolve(owner: string, name: string): string | undefined {
    if (this.#tags.has(`${owner}.${name}`)) return `${owner}.${name}`;
    const parent = this.#parents.get(owner);
    return parent === undefined ? undefined : this.resolve(parent, name);
  }

  /** Returns the codes that a method lists, also through a phrase such as "the same errors as `take`". */
  codesOf(method: string): string[] {
    const tags = this.#tags.get(method) ?? '';
    const [ownClass = ''] = method.split('.');
    const own = [...tags.matchAll(/\b([A-Z]\w+)Error\b/g)].map(([, name = '']) =>
      name.replace(/\B[A-Z]/g, '_$&').toUpperCase(),
    );
    const referenced = [...tags.matchAll(/\berrors? (?:as|from|of|that) `(?:(\w+)\.)?(\w+)`/g)]
      .map(([, owner = ownClass, name = '']) => this.resolve(owner, name))
      .flatMap((other) => (other === undefined || other === method ? [] : this.codesOf(other)));
    return [...own, ...referenced];
  }

  /**
   * Checks that each call rejected only with a documented error, or with the reason of its signal.
   *
   * @param operations calls named `Class.method`, whose abort reason is a plain `Error`
   */
  check(operations: readonly Operation[]): Violation[] {
    return operations.flatMap(({ call, error, input }) => {
      if (error === undefined || commonCodes.includes(error) || this.codesOf(call).includes(error)) return [];
      if (error === 'Error' && input['hasSignal'] === true) return [];
      return [
        { rule: 'documented', what: `${call} rejected with ${error}, which its doc comment does not list` },
      ];
    });
  }
}
