/** The definition of a command option, used both for parsing and for `--help`. */
export interface Option {
  /** The placeholder for the value, such as `DURATION` in `--ttl DURATION`. @default none (a boolean flag) */
  readonly value?: string;
  readonly description: string;
  /**
   * Converts the text of the value.
   *
   * @param option the option as typed, such as `--ttl`, for error messages
   * @throws Failure if the value is invalid
   * @default the text is used unchanged
   */
  readonly parse?: (text: string, option: string) => unknown;
  /** Passes the text to `parse` without trimming it, because it is a name. */
  readonly keepsSpaces?: true;
  /** The default value, written as a user would type it. */
  readonly default?: string;
  readonly isRequired?: true;
  /** The names of the options that conflict with this one. */
  readonly excludes?: readonly string[];
  /** The names of the options that have no effect together with this one, which causes a warning. */
  readonly overrides?: readonly string[];
}

export type Options = Readonly<Record<string, Option>>;

/** An option that has a value. This type declares options that several commands share. */
export interface ValueOption<T> extends Option {
  readonly value: string;
  readonly parse: (text: string, option: string) => T;
}

/** The parsed options: a boolean for each flag, and otherwise the value, or `undefined` if it was omitted. */
export type OptionValues<O extends Options> = { readonly [Name in keyof O]: OptionValue<O[Name]> };

type OptionValue<O extends Option> = O extends { readonly value: string }
  ? Parsed<O> | (O extends { readonly default: string } | { readonly isRequired: true } ? never : undefined)
  : boolean;

type Parsed<O extends Option> = O extends { readonly parse: (text: string, option: string) => infer T }
  ? T
  : string;

/** Removes the properties that are `undefined`, because library options must be either set or absent. */
export function defined<T extends object>(
  values: T,
): { readonly [Name in keyof T]?: Exclude<T[Name], undefined> } {
  return Object.fromEntries(Object.entries(values).filter(([, value]) => value !== undefined)) as {
    readonly [Name in keyof T]?: Exclude<T[Name], undefined>;
  };
}

/** The `--path` option of commands whose NAME is a lock or another resource with a wait queue. */
export const pathOption = {
  value: 'PREFIX',
  description: 'use a raw etcd key prefix instead of NAME, for example to share it with Go clients',
} as const;

/** The `--only` option of commands that read all namespaces. */
export const onlyNamespaces: ValueOption<readonly string[]> = {
  value: 'NAME,...',
  description: 'read and show only these namespaces',
  parse: (text) => text.split(',').map((name) => name.trim()),
};
