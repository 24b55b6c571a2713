import { join } from 'node:path';
import ts from 'typescript';
import type { Package } from './released.js';

/** Strictest: whoever compiles with less has less to complain about. */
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

/** A name that programs can import. */
export interface Export {
  /** The name in the declarations, which may differ from `exportedAs`. */
  readonly name: string;
  readonly exportedAs: string;
  readonly entry: string;
  /** It is there at run time, too. */
  readonly isValue: boolean;
  readonly symbol: ts.Symbol;
}

/** What the declarations of a built package say. */
export class Declarations {
  readonly checker: ts.TypeChecker;
  readonly exports: ReadonlyMap<ts.Symbol, Export>;
  readonly #dist: string;

  constructor({ folder, entryPoints }: Package) {
    this.#dist = join(folder, 'dist/');
    const program = ts.createProgram([...entryPoints.values()], compilerOptions);
    this.checker = program.getTypeChecker();
    const exported = [...entryPoints].flatMap(([entry, file]) => {
      const module = this.checker.getSymbolAtLocation(program.getSourceFile(file)!)!;
      return this.checker.getExportsOfModule(module).map((name): [ts.Symbol, Export] => {
        const symbol = this.#original(name);
        return [
          symbol,
          { name: symbol.name, exportedAs: name.name, entry, isValue: !isTypeOnly(name), symbol },
        ];
      });
    });
    this.exports = new Map(exported);
  }

  /** What a name in the declarations stands for. */
  symbolOf(name: ts.Node): ts.Symbol {
    const symbol = this.checker.getSymbolAtLocation(name);
    if (symbol === undefined) throw new Error(`unknown: ${name.getText()}`);
    return this.#original(symbol);
  }

  /** Returns the import statement for a name that the declarations import from another package. */
  foreignImportOf(name: ts.Identifier): string | undefined {
    const specifier = this.checker.getSymbolAtLocation(name)?.declarations?.find(ts.isImportSpecifier);
    const from = specifier?.parent.parent.parent.moduleSpecifier.getText();
    if (specifier === undefined || from === undefined || from[1] === '.') return undefined;
    return `import type { ${(specifier.propertyName ?? name).text} as ${name.text} } from ${from};`;
  }

  /** Declared by the package, and not by Node or the language. */
  isOwn(declaration: ts.Node): boolean {
    return declaration.getSourceFile().fileName.startsWith(this.#dist);
  }

  /**
   * Programs can use this member or signature. Not if it is private, or names a class that is not exported, if only by way of
   * other types that are not: such ones are the inside of the package, and show because its other parts need them.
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

/** The names of types within a piece of a declaration. */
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
