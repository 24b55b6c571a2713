import { join } from 'node:path';
import ts from 'typescript';
import type { Package } from './released.js';

/** The strictest options. Code that compiles with them also compiles with more lenient ones. */
export const compilerOptions: ts.CompilerOptions = {
  module: ts.ModuleKind.NodeNext,
  moduleResolution: ts.ModuleResolutionKind.NodeNext,
  target: ts.ScriptTarget.ES2022,
  lib: ['lib.es2023.d.ts', 'lib.esnext.disposable.d.ts'],
  types: ['node'],
  strict: true,
  exactOptionalPropertyTypes: true,
  skipLibCheck: true,
  noEmit: true,
};

const parsed = new Map<string, ts.SourceFile>();

/**
 * Creates a program that shares the unchanged files of earlier programs. Parsing and binding the declarations of Node,
 * the language and the dependencies takes longer than checking a small program.
 */
export function createProgram(
  files: readonly string[],
  read: (path: string) => string | undefined = (path) => ts.sys.readFile(path),
): ts.Program {
  const host = ts.createCompilerHost(compilerOptions);
  host.jsDocParsingMode = ts.JSDocParsingMode.ParseForTypeErrors;
  host.getSourceFile = (path, options) => {
    const text = read(path);
    if (text === undefined) return undefined;
    if (parsed.get(path)?.text !== text) parsed.set(path, ts.createSourceFile(path, text, options));
    return parsed.get(path);
  };
  return ts.createProgram(files, compilerOptions, host);
}

/** A name that applications can import. */
export interface Export {
  /** The exported name, which may differ from the name in the declarations. */
  readonly name: string;
  readonly entry: string;
  /** Whether the name also exists at run time. */
  readonly isValue: boolean;
  readonly symbol: ts.Symbol;
}

/** The type declarations of a built package. */
export class Declarations {
  readonly checker: ts.TypeChecker;
  readonly exports: ReadonlyMap<ts.Symbol, Export>;
  readonly #dist: string;

  constructor({ folder, entryPoints }: Package) {
    this.#dist = join(folder, 'dist/');
    const program = createProgram([...entryPoints.values()]);
    this.checker = program.getTypeChecker();
    const exported = [...entryPoints].flatMap(([entry, file]) => {
      const module = this.checker.getSymbolAtLocation(program.getSourceFile(file)!)!;
      return this.checker.getExportsOfModule(module).map((name): [ts.Symbol, Export] => {
        const symbol = this.#original(name);
        return [symbol, { name: name.name, entry, isValue: !isTypeOnly(name), symbol }];
      });
    });
    this.exports = new Map(exported);
  }

  /** Resolves a name in the declarations to its symbol. */
  symbolOf(name: ts.Node): ts.Symbol {
    const symbol = this.checker.getSymbolAtLocation(name);
    if (symbol === undefined) throw new Error(`unknown: ${name.getText()}`);
    return this.#original(symbol);
  }

  /** Returns all signatures of the function that has this one, in the order that inference uses. */
  overloadsOf(signature: ts.SignatureDeclaration): ts.SignatureDeclaration[] {
    return this.checker
      .getTypeAtLocation(signature)
      .getNonNullableType()
      .getCallSignatures()
      .map((each) => each.getDeclaration());
  }

  /** Returns the import statement for a name that the declarations import from another package. */
  foreignImportOf(name: ts.Identifier): string | undefined {
    const specifier = this.checker.getSymbolAtLocation(name)?.declarations?.find(ts.isImportSpecifier);
    const from = specifier?.parent.parent.parent.moduleSpecifier.getText();
    if (specifier === undefined || from === undefined || from[1] === '.') return undefined;
    return `import type { ${(specifier.propertyName ?? name).text} as ${name.text} } from ${from};`;
  }

  /** Whether the declaration belongs to the package, rather than to Node or the language. */
  isOwn(declaration: ts.Node): boolean {
    return declaration.getSourceFile().fileName.startsWith(this.#dist);
  }

  /**
   * Whether applications can use this member or signature. They cannot if it is private, or if it refers to
   * an unexported class, directly or through other unexported types. Such members are internal, and are
   * declared only because other parts of the package need them.
   */
  isUsable(declaration: ts.Declaration): boolean {
    const hidden = ts.ModifierFlags.Private | ts.ModifierFlags.Protected;
    const name = ts.getNameOfDeclaration(declaration);
    const isHidden =
      (ts.getCombinedModifierFlags(declaration) & hidden) !== 0 || (name && ts.isPrivateIdentifier(name));
    return this.isOwn(declaration) && !isHidden && !this.#namesInnerClass(declaration, new Set());
  }

  #namesInnerClass(node: ts.Node, seen: Set<ts.Symbol>): boolean {
    return namesIn(node).some((name) => {
      const symbol = this.symbolOf(name);
      if (this.exports.has(symbol) || seen.has(symbol)) return false;
      seen.add(symbol);
      const own = symbol.declarations?.filter((each) => this.isOwn(each)) ?? [];
      return own.some((each) => ts.isClassDeclaration(each) || this.#namesInnerClass(each, seen));
    });
  }

  #original(symbol: ts.Symbol): ts.Symbol {
    return symbol.flags & ts.SymbolFlags.Alias ? this.checker.getAliasedSymbol(symbol) : symbol;
  }
}

/** Returns the type names that occur in a part of a declaration. */
export function namesIn(node: ts.Node): ts.Identifier[] {
  const names: ts.Identifier[] = [];
  const visit = (each: ts.Node): void => {
    const name = ts.isTypeReferenceNode(each)
      ? each.typeName
      : ts.isTypeQueryNode(each)
        ? each.exprName
        : ts.isExpressionWithTypeArguments(each)
          ? each.expression
          : undefined;
    if (name !== undefined && ts.isIdentifier(name)) names.push(name);
    ts.forEachChild(each, visit);
  };
  visit(node);
  return names;
}

function isTypeOnly(name: ts.Symbol): boolean {
  const specifier = name.declarations?.find(ts.isExportSpecifier);
  return specifier !== undefined && (specifier.isTypeOnly || specifier.parent.parent.isTypeOnly);
}
