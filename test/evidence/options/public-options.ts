/** Derives the options of the primitives from the declarations in `dist`. */
import { relative } from 'node:path';
import ts from 'typescript';

/** One way to pass an option. An option of a shared interface, or of an overloaded method, has several. */
export interface PublicOption {
  /** For example `Lock.run timeoutMs`, `ScheduleOptions overlap=skip` or `Primitives.queue backoff.minMs`. */
  readonly name: string;
  /** The module that exports the class, relative to `src`. */
  readonly module: string;
  readonly className: string;
  readonly method: string;
  /** The index of the argument, and then property names. Arrays on the way stand for each of their items. */
  readonly path: readonly (number | string)[];
  /** The value that selects the behavior, if the option is a boolean or a choice of strings. */
  readonly choice?: string | undefined;
}

type Place = Omit<PublicOption, 'name' | 'choice'>;

/** The options of these interfaces count once, because all methods that accept them run the same code for them. */
const sharedInterfaces: ReadonlySet<string> = new Set(['AbortOptions', 'EnqueueOptions', 'ScheduleOptions']);

/** Objects of these types are values, whose properties are not options. */
const valueTypes = /^(NameOrPath|StandardSchema|Op)$/;

/** The errors, and the direct access to etcd. */
const otherModules = /^(base|store)\//;

export function publicOptions(dist: string): PublicOption[] {
  const entry = `${dist}/index.d.ts`;
  const program = ts.createProgram([entry], {
    module: ts.ModuleKind.NodeNext,
    lib: ['lib.es5.d.ts'],
    types: [],
    strict: true,
  });
  const checker = program.getTypeChecker();

  function* optionsIn(type: ts.Type, place: Place, owner: string): Generator<PublicOption> {
    if (valueTypes.test((type.aliasSymbol ?? type.getSymbol())?.name ?? '')) return;
    if (type.isUnion() || checker.isArrayType(type)) {
      const parts = type.isUnion() ? type.types : checker.getTypeArguments(type as ts.TypeReference);
      for (const part of parts) yield* optionsIn(part, place, owner);
      return;
    }
    if (!(type.flags & (ts.TypeFlags.Object | ts.TypeFlags.Intersection))) return;
    for (const property of type.getProperties()) {
      const declaration = property.declarations?.[0];
      if (!declaration || !ts.isPropertySignature(declaration)) continue;
      if (program.isSourceFileDefaultLibrary(declaration.getSourceFile())) continue;
      const declared = checker.getTypeOfSymbol(property);
      if (declared.flags & ts.TypeFlags.Undefined) continue; // it only excludes another member of a union
      const inner = { ...place, path: [...place.path, property.name] };
      const innerOwner = sharedInterfaceOf(declaration, type) ?? owner;
      const name = `${innerOwner} ${inner.path.slice(1).join('.')}`;
      const choices = choicesOf(declared);
      if (choices.length === 0) yield { ...inner, name };
      for (const choice of choices.filter((each) => each !== defaultOf(declaration)))
        yield { ...inner, name: `${name}=${choice}`, choice };
      yield* optionsIn(declared, inner, innerOwner);
    }
  }

  function choicesOf(type: ts.Type): string[] {
    return (type.isUnion() ? type.types : [type])
      .filter(({ flags }) => flags & (ts.TypeFlags.StringLiteral | ts.TypeFlags.BooleanLiteral))
      .map((each) => checker.typeToString(each).replaceAll('"', ''));
  }

  const exported = checker
    .getExportsOfModule(checker.getSymbolAtLocation(program.getSourceFile(entry)!)!)
    .map((symbol) => checker.getAliasedSymbol(symbol))
    .filter(({ flags }) => flags & ts.SymbolFlags.Class);
  const methods = exported
    .flatMap((symbol) => checker.getDeclaredTypeOfSymbol(symbol).getProperties())
    .flatMap(({ declarations = [] }) => declarations.filter(ts.isMethodDeclaration));
  return [...new Set(methods)].flatMap((declaration) => {
    const module = relative(dist, declaration.getSourceFile().fileName).replace(/\.d\.ts$/, '.js');
    if (otherModules.test(module)) return [];
    const className = (declaration.parent as ts.ClassDeclaration).name!.text;
    const method = declaration.name.getText();
    return declaration.parameters.flatMap((parameter, index) => {
      const type = checker.getTypeFromTypeNode(parameter.type!);
      return [...optionsIn(type, { module, className, method, path: [index] }, `${className}.${method}`)];
    });
  });
}

/** A type that picks only some options of a shared interface gives them a meaning of its own. */
function sharedInterfaceOf({ parent }: ts.PropertySignature, type: ts.Type): string | undefined {
  if (!ts.isInterfaceDeclaration(parent) || !sharedInterfaces.has(parent.name.text)) return undefined;
  return parent.members.every(({ name }) => type.getProperty(name!.getText())) ? parent.name.text : undefined;
}

/** Returns the choice that a call gets without passing the option. */
function defaultOf(declaration: ts.PropertySignature): string {
  const tag = ts.getJSDocTags(declaration).find(({ tagName }) => tagName.text === 'default');
  return /\w+/.exec(ts.getTextOfJSDocComment(tag?.comment) ?? '')?.[0] ?? 'false';
}
