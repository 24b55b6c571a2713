/** An option of a command, as it is parsed and as --help shows it. */
export interface Option {
  /** What stands for its value in texts, as in `--ttl DURATION`. @default none: it is a flag */
  readonly value?: string;
  readonly description: string;
  /** @param option for messages: `--ttl` @throws Failure @default the text as it stands */
  readonly parse?: (text: string, option: string) => unknown;
  /** As it would be typed. */
  readonly default?: string;
  readonly isRequired?: true;
  /** Names of options that it cannot be used with. */
  readonly excludes?: readonly string[];
}

export type Options = Readonly<Record<string, Option>>;

/** An option with a value, for commands that share it. */
export interface ValueOption<T> extends Option {
  readonly value: string;
  readonly parse: (text: string, option: string) => T;
}

/** What a command gets: of a flag whether it was given, else the value, or undefined without one. */
export type OptionValues<O extends Options> = { readonly [Name in keyof O]: OptionValue<O[Name]> };

type OptionValue<O extends Option> = O extends { readonly value: string }
  ? Parsed<O> | (O extends { readonly default: string } | { readonly isRequired: true } ? never : undefined)
  : boolean;

type Parsed<O extends Option> = O extends { readonly parse: (text: string, option: string) => infer T }
  ? T
  : string;

/** Without what is undefined: options of the library are there or not. */
export function defined<T extends object>(
  values: T,
): { readonly [Name in keyof T]?: Exclude<T[Name], undefined> } {
  return Object.fromEntries(Object.entries(values).filter(([, value]) => value !== undefined)) as {
    readonly [Name in keyof T]?: Exclude<T[Name], undefined>;
  };
}

/** An option `path` of a command whose NAME is that of a lock, or of another thing with a line. */
export const pathOfLine = {
  value: 'PREFIX',
  description: 'instead of NAME: a raw etcd prefix, such as programs in Go use',
} as const;

/** An option `only` of a command that looks at all namespaces. */
export const onlyNamespaces: ValueOption<readonly string[]> = {
  value: 'NAME,...',
  description: 'show these namespaces, and read no others',
  parse: (text) => text.split(',').map((name) => name.trim()),
};
