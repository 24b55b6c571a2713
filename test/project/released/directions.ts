import ts from 'typescript';
import type { Declarations } from './declarations.js';

/**
 * Whether applications create values of a type and pass them in, or receive and read them. A type can have
 * both directions.
 */
export type Direction = 'written' | 'read';

const opposite = { written: 'read', read: 'written' } as const;

/**
 * Determines which exported types applications write and which they read, from the parameters and results of
 * functions and methods. A class is never written, because applications only pass back instances that they
 * received.
 */
export class Directions {
  readonly #declarations: Declarations;
  readonly #found = new Map<ts.Symbol, Set<Direction>>();
  readonly #visited = { written: new Set<ts.Type>(), read: new Set<ts.Type>() };

  constructor(declarations: Declarations) {
    this.#declarations = declarations;
    const { checker, exports } = declarations;
    for (const { symbol, isValue } of exports.values()) {
      if (symbol.flags & ts.SymbolFlags.Class) this.#visit(checker.getDeclaredTypeOfSymbol(symbol), 'read');
      if (isValue) this.#visit(checker.getTypeOfSymbol(symbol), 'read');
    }
  }

  /**
   * Whether a type has this direction. A type that no function accepts or returns counts as read, since it is
   * exported for annotations.
   */
  has(symbol: ts.Symbol, direction: Direction): boolean {
    return this.#found.get(symbol)?.has(direction) ?? direction === 'read';
  }

  #visit(type: ts.Type, direction: Direction): void {
    if (this.#visited[direction].has(type)) return;
    this.#visited[direction].add(type);
    const { checker } = this.#declarations;
    for (const symbol of [type.getSymbol(), type.aliasSymbol])
      if (symbol !== undefined) this.#record(symbol, direction);
    for (const each of checker.getTypeArguments(type as ts.TypeReference)) this.#visit(each, direction);
    if (type.isUnionOrIntersection()) for (const each of type.types) this.#visit(each, direction);
    const constraint = type.isTypeParameter() ? type.getConstraint() : undefined;
    if (constraint !== undefined) this.#visit(constraint, direction);
    if (!(type.flags & ts.TypeFlags.Object)) return;
    if (direction === 'written' && isClass(type.getSymbol())) return;
    for (const base of type.isClassOrInterface() ? checker.getBaseTypes(type) : [])
      this.#visit(base, direction);
    for (const property of type.getProperties())
      if (property.declarations?.some((each) => this.#declarations.isUsable(each)))
        this.#visit(checker.getTypeOfSymbol(property), direction);
    for (const signature of [...type.getCallSignatures(), ...type.getConstructSignatures()]) {
      if (signature.declaration && !this.#declarations.isUsable(signature.declaration)) continue;
      this.#visit(signature.getReturnType(), direction);
      for (const each of signature.getParameters())
        this.#visit(checker.getTypeOfSymbol(each), opposite[direction]);
    }
  }

  #record(symbol: ts.Symbol, direction: Direction): void {
    this.#found.set(symbol, (this.#found.get(symbol) ?? new Set()).add(direction));
  }
}

function isClass(symbol: ts.Symbol | undefined): boolean {
  return symbol !== undefined && (symbol.flags & ts.SymbolFlags.Class) !== 0;
}
