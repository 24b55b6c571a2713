import ts from 'typescript';
import { type Declarations, type Export, namesIn } from './declarations.js';
import { Directions } from './directions.js';

type Typed = ts.ClassDeclaration | ts.InterfaceDeclaration;
type Generic = { readonly typeParameters?: ts.NodeArray<ts.TypeParameterDeclaration> | undefined };

const helpers = [
  'declare function given<T>(): T;',
  'declare function takes<T>(value: T): void;',
  'declare function wrap<A extends unknown[], R>(f: (...args: A) => R): (...args: A) => R;',
];

/**
 * Generates a program that uses every name, member, argument and option of a package, in every way that its
 * declaration allows. If the program compiles against another version, that version offers at least the same
 * API.
 */
export function everyUse(declarations: Declarations): string {
  return new Uses(declarations).program();
}

class Uses {
  readonly #declarations: Declarations;
  readonly #directions: Directions;
  /** Unexported types that exported declarations refer to. */
  readonly #unexported = new Map<string, string>();
  #functions = 0;

  constructor(declarations: Declarations) {
    this.#declarations = declarations;
    this.#directions = new Directions(declarations);
  }

  program(): string {
    const exports = [...this.#declarations.exports.values()];
    const imports = exports.map(
      ({ name, entry, isValue }) => `import ${isValue ? '' : 'type '}{ ${name} } from '${entry}';`,
    );
    const uses = exports.flatMap((each) => [`// ${each.name}`, ...this.#usesOf(each)]);
    return [...imports, ...helpers, ...this.#unexported.values(), ...uses, ''].join('\n');
  }

  #usesOf(it: Export): string[] {
    const isRead = this.#directions.has(it.symbol, 'read');
    // An interface that is merged with a class only adds overloads.
    const isWritten = this.#directions.has(it.symbol, 'written') && !(it.symbol.flags & ts.SymbolFlags.Class);
    return it.symbol.declarations!.flatMap((declaration) => {
      if (ts.isFunctionDeclaration(declaration)) return this.#calls(it.name, declaration);
      if (ts.isVariableDeclaration(declaration))
        return [assignableTo(this.#text(declaration.type!), it.name)];
      if (ts.isTypeAliasDeclaration(declaration)) return this.#aliasUses(it.name, declaration, isWritten);
      if (ts.isClassDeclaration(declaration) || ts.isInterfaceDeclaration(declaration))
        return [
          ...(isRead ? this.#readUses(it, declaration) : []),
          ...(isWritten && ts.isInterfaceDeclaration(declaration) ? this.#writeUses(it, declaration) : []),
          ...(it.isValue && ts.isClassDeclaration(declaration) ? this.#classUses(it, declaration) : []),
        ];
      throw new Error(`what is ${it.name}?`);
    });
  }

  /** Reads and calls all members of an object. */
  #readUses({ name, symbol }: Export, declaration: Typed): string[] {
    const it = `it: ${name}${argumentsOf(declaration)}`;
    // A merged interface omits the constraints of its class.
    const generic = symbol.declarations!.find(ts.isClassDeclaration) ?? declaration;
    return this.#within(generic, [it], this.#members(declaration));
  }

  #members(declaration: Typed, replaced: readonly string[] = []): string[] {
    const own = declaration.members.filter(
      (each) =>
        this.#declarations.isUsable(each) &&
        !isStatic(each) &&
        !replaced.includes(each.name?.getText() ?? ''),
    );
    const bases = (declaration.heritageClauses ?? []).flatMap((clause) =>
      clause.types.flatMap((each) => this.#baseUses(each, clause.token === ts.SyntaxKind.ExtendsKeyword)),
    );
    return [...own.flatMap((each) => this.#memberUses('it', each)), ...bases];
  }

  #memberUses(owner: string, member: ts.ClassElement | ts.TypeElement): string[] {
    if (member.name === undefined) return []; // a constructor
    const it = owner + access(member.name);
    if (ts.isMethodDeclaration(member) || ts.isMethodSignature(member)) {
      const calls = this.#calls(it, member);
      return member.questionToken ? [`if (${it}) {`, ...calls, '}'] : calls;
    }
    // A constant is declared by its value: `readonly code = "AUTH"`.
    const { type, initializer, questionToken } = member as ts.PropertyDeclaration;
    return [
      assignableTo(this.#text((type ?? initializer)!) + (questionToken ? ' | undefined' : ''), it),
      ...(type && ts.isFunctionTypeNode(type) && !questionToken ? this.#inferredForms(it, type) : []),
    ];
  }

  /**
   * Checks that a type is assignable to its base, and that inherited members keep their signatures even if
   * overridden.
   */
  #baseUses(base: ts.ExpressionWithTypeArguments, inherits: boolean): string[] {
    const symbol = this.#declarations.symbolOf(base.expression);
    const declaration = symbol.declarations!.find(
      (each): each is Typed => ts.isClassDeclaration(each) || ts.isInterfaceDeclaration(each),
    );
    if (declaration === undefined) return [assignableTo(this.#text(base), 'it')]; // an alias, such as `Pick`
    const isOwn = this.#declarations.isOwn(declaration);
    const asBase =
      isOwn && !this.#declarations.exports.has(symbol) ? [] : [assignableTo(this.#text(base), 'it')];
    if (!isOwn || !inherits) return asBase;
    const aliases = (declaration.typeParameters ?? []).flatMap(({ name, default: other }, index) => {
      const type = this.#text((base.typeArguments?.[index] ?? other)!);
      return type === name.text ? [] : [`type ${name.text} = ${type};`];
    });
    // A generic method of an interface, such as `TypedQueue.get`, has other type parameters than the one it overrides.
    const members: readonly ts.Node[] = ts.isHeritageClause(base.parent) ? base.parent.parent.members : [];
    const replaced = members.flatMap((each) =>
      ts.isMethodSignature(each) && each.typeParameters ? each.name.getText() : [],
    );
    return [...asBase, '{', ...aliases, ...this.#members(declaration, replaced), '}'];
  }

  /** Writes one object with all properties, and one with only the required properties. */
  #writeUses({ name, symbol }: Export, declaration: ts.InterfaceDeclaration): string[] {
    const properties = this.#declarations.checker.getDeclaredTypeOfSymbol(symbol).getProperties();
    const written = (some: readonly ts.Symbol[]): string => {
      const members = some.map(({ declarations: [member] = [] }) => member as ts.TypeElement);
      const values = members.map((member) => `${member.name!.getText()}: ${this.#valueOf(member)}`);
      return assignableTo(name + argumentsOf(declaration), `{ ${values.join(', ')} }`);
    };
    const needed = properties.filter(({ flags }) => !(flags & ts.SymbolFlags.Optional));
    return this.#within(declaration, [], [written(properties), written(needed)]);
  }

  #valueOf(member: ts.TypeElement): string {
    if (ts.isPropertySignature(member)) return this.#argument(member.type!);
    const method = `{ ${this.#text(member)} }${access(member.name!)}`.replace(/\.(\w+)$/, "['$1']");
    return given(`NonNullable<${method}>`);
  }

  #classUses({ name, symbol }: Export, declaration: ts.ClassDeclaration): string[] {
    const statics = declaration.members.filter((each) => isStatic(each) && this.#declarations.isUsable(each));
    const type = this.#declarations.checker.getTypeOfSymbol(symbol);
    const signatures = isAbstract(declaration) ? [] : type.getConstructSignatures();
    const constructors = signatures.flatMap(({ declaration: each }) =>
      each && ts.isConstructorDeclaration(each) && this.#declarations.isUsable(each) ? [each] : [],
    );
    return [
      `takes<boolean>(given<unknown>() instanceof ${name});`,
      ...statics.flatMap((each) => this.#memberUses(name, each)),
      ...constructors.flatMap((each) => this.#calls(name, each, name)),
    ];
  }

  #aliasUses(name: string, declaration: ts.TypeAliasDeclaration, isWritten: boolean): string[] {
    const type = this.#declarations.checker.getTypeAtLocation(declaration.type);
    const parts = type.isUnion() ? type.types : [type];
    const text = this.#text(declaration.type);
    const it = name + argumentsOf(declaration);
    // A copy of an unresolved conditional type is not assignable to the original.
    if (ts.isConditionalTypeNode(declaration.type)) return this.#within(declaration, [`it: ${it}`], []);
    const isWord = parts.every(({ flags }) => flags & ts.TypeFlags.Literal);
    // A later version may add literals, or variants of a type that is read, but must keep the existing ones.
    if (isWritten || isWord) return this.#within(declaration, [], [assignableTo(it, given(text))]);
    const kinds = parts.map((part) => this.#wordsOf(part));
    if (kinds.some((words) => words.length === 0))
      return this.#within(declaration, [], [assignableTo(text, given(it))]);
    const readUses = kinds.map((words) => {
      const condition = words.map(([key, value]) => `it.${key} === ${value}`).join(' && ');
      const kind = words.map(([key, value]) => `${key}: ${value}`).join('; ');
      return `if (${condition}) ${assignableTo(`Extract<${text}, { ${kind} }>`, 'it')}`;
    });
    return this.#within(declaration, [`it: ${it}`], readUses);
  }

  /** Returns the discriminant properties of a type, with their values. */
  #wordsOf(type: ts.Type): [string, string][] {
    const { checker } = this.#declarations;
    return type.getProperties().flatMap((property): [string, string][] => {
      const value = checker.getTypeOfSymbol(property);
      return value.flags & ts.TypeFlags.Literal ? [[property.name, checker.typeToString(value)]] : [];
    });
  }

  #calls(callee: string, signature: ts.SignatureDeclaration, result?: string): string[] {
    return [...this.#directCalls(callee, signature, result), ...this.#inferredForms(callee, signature)];
  }

  #directCalls(callee: string, signature: ts.SignatureDeclaration, result?: string): string[] {
    const { type } = signature;
    const start = `${ts.isConstructorDeclaration(signature) ? 'new ' : ''}${callee}${argumentsOf(signature)}`;
    const calls = this.#argumentLists(signature).map((list) => `${start}(${list})`);
    if (type && ts.isTypePredicateNode(type)) {
      const uses = calls.map(
        (each) =>
          `if (${each.replace(given('unknown'), 'it')}) ${assignableTo(this.#text(type.type!), 'it')}`,
      );
      return this.#within(signature, ['it: unknown'], uses);
    }
    const results = calls.map((each) => assignableTo(result ?? this.#text(type!), each));
    return this.#within(signature, [], results);
  }

  /** Uses a function as a value, so that the compiler infers its parameters and result. */
  #inferredForms(callee: string, signature: ts.SignatureDeclaration): string[] {
    const lists = this.#argumentLists(signature);
    if (ts.isConstructorDeclaration(signature))
      return lists.map((list) => assignableTo(`ConstructorParameters<typeof ${callee}>`, `[${list}]`));
    const overloads = this.#declarations.overloadsOf(signature);
    const result = ts.isTypePredicateNode(signature.type!) ? 'boolean' : this.#text(signature.type!);
    const bound = `${callee}.bind(null)`;
    // `bind` keeps overloads and type parameters. A wrapper keeps type parameters if there is one signature.
    const exact = [bound, ...(overloads.length === 1 ? [`wrap(${callee})`] : [])].flatMap((each) =>
      lists.map((list) => assignableTo(result, `${each}${argumentsOf(signature)}(${list})`)),
    );
    const uses = this.#within(signature, [], [...exact, ...this.#asCallback(bound, signature, 'unknown')]);
    if (signature !== overloads.at(-1)) return uses;

    // The other forms see only the last overload, with its type parameters replaced by their constraints.
    const constraints = (signature.typeParameters ?? []).map(({ name, constraint }) => {
      // An alias cannot refer to itself, as `Value extends Json<Value>` does.
      const isUsable = constraint && namesIn(constraint).every(({ text }) => text !== name.text);
      return `type ${name.text} = ${isUsable ? this.#text(constraint) : 'unknown'};`;
    });
    const type = `typeof ${callee.replace('[', '[typeof ')}`;
    return [
      ...uses,
      '{',
      ...constraints,
      assignableTo(result, given(`ReturnType<${type}>`)),
      ...lists.flatMap((list) => [
        assignableTo(`ReturnType<${type}>`, `${callee}${argumentsOf(signature)}(${list})`),
        assignableTo(`Parameters<${type}>`, `[${list}]`),
        assignableTo(result, `${callee}.call(null, ${list})`),
        assignableTo(result, `${callee}.bind(null, ${list})()`),
        assignableTo(result, `wrap(${callee})(${list})`),
      ]),
      ...this.#asCallback(`wrap(${callee})`, signature, 'number'),
      '}',
    ];
  }

  /** Passes a function as a callback that gets one more argument than it declares, as `map` does. */
  #asCallback(callee: string, { parameters }: ts.SignatureDeclaration, extra: string): string[] {
    if (parameters.some((each) => each.dotDotDotToken)) return [];
    const declared = parameters.map((each, index) => `p${index}: ${this.#text(each.type!)}`);
    return [assignableTo(`(${[...declared, `extra: ${extra}`].join(', ')}) => unknown`, callee)];
  }

  /** Returns one list with all arguments and options, and one with only the required arguments. */
  #argumentLists({ parameters }: ts.SignatureDeclaration): string[] {
    const needed = parameters.filter(({ questionToken, initializer }) => !questionToken && !initializer);
    return [parameters, ...(needed.length < parameters.length ? [needed] : [])].map((some) =>
      some.map((each) => (each.dotDotDotToken ? '...' : '') + this.#argument(each.type!)).join(', '),
    );
  }

  /** Writes options as an object literal, so that the compiler reports unknown properties. */
  #argument(node: ts.TypeNode): string {
    const { checker } = this.#declarations;
    const type = checker.getNonNullableType(checker.getTypeAtLocation(node));
    const text = this.#text(node);
    const properties = type.getProperties();
    const isObject = (type.flags & (ts.TypeFlags.Object | ts.TypeFlags.Intersection)) !== 0;
    const areOptions = properties.every(({ declarations }) =>
      declarations?.every((each) => this.#declarations.isOwn(each) && !ts.isClassDeclaration(each.parent)),
    );
    if (!isObject || !areOptions || properties.length === 0) return given(text);
    const values = properties.map(
      ({ name }) => `'${name}': ${given(`NonNullable<NonNullable<${text}>['${name}']>`)}`,
    );
    return `{ ${values.join(', ')} }`;
  }

  /** Wraps the body in a function, which declares the type parameters. */
  #within({ typeParameters }: Generic, parameters: readonly string[], body: readonly string[]): string[] {
    const types = typeParameters ? `<${typeParameters.map((each) => this.#text(each)).join(', ')}>` : '';
    if (types === '' && parameters.length === 0) return [...body];
    return [`function use${++this.#functions}${types}(${parameters.join(', ')}) {`, ...body, '}'];
  }

  /**
   * Returns the source text of a node. The types that it refers to are imported, or copied if they cannot be
   * imported.
   */
  #text(node: ts.Node): string {
    for (const name of namesIn(node)) {
      const foreign = this.#declarations.foreignImportOf(name);
      if (foreign !== undefined) this.#unexported.set(name.text, foreign);
      const symbol = this.#declarations.symbolOf(name);
      const declaration = symbol.declarations?.find((each) => this.#declarations.isOwn(each));
      const isKnown = this.#declarations.exports.has(symbol) || this.#unexported.has(symbol.name);
      if (!declaration || isKnown || ts.isTypeParameterDeclaration(declaration)) continue;
      this.#unexported.set(symbol.name, '');
      const statement = ts.findAncestor(declaration, ts.isStatement)!;
      this.#unexported.set(symbol.name, this.#text(statement).replace(/^export /, ''));
    }
    // Two entry points may declare the same name, and export it under different ones.
    return namesIn(node).reduceRight((text, name) => {
      const exported = this.#declarations.exports.get(this.#declarations.symbolOf(name))?.name ?? name.text;
      const start = name.getStart() - node.getStart();
      return text.slice(0, start) + exported + text.slice(start + name.text.length);
    }, node.getText());
  }
}

function given(type: string): string {
  return `given<${type}>()`;
}

function assignableTo(type: string, value: string): string {
  return `takes<${type}>(${value});`;
}

/** Returns the type parameters of a generic type or function as a list of type arguments. */
function argumentsOf({ typeParameters }: Generic): string {
  return typeParameters ? `<${typeParameters.map(({ name }) => name.text).join(', ')}>` : '';
}

function access(name: ts.PropertyName): string {
  if (ts.isIdentifier(name)) return `.${name.text}`;
  return ts.isComputedPropertyName(name) ? name.getText() : `[${name.getText()}]`;
}

function isStatic(member: ts.ClassElement | ts.TypeElement): boolean {
  return (ts.getCombinedModifierFlags(member) & ts.ModifierFlags.Static) !== 0;
}

function isAbstract(declaration: ts.ClassDeclaration): boolean {
  return (ts.getCombinedModifierFlags(declaration) & ts.ModifierFlags.Abstract) !== 0;
}
