/** Options after their defaults were applied. Unlike `Required`, it also removes an explicit `undefined`. */
export type WithDefaults<Options> = { readonly [Name in keyof Options]-?: Exclude<Options[Name], undefined> };
