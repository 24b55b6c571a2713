/**
 * The type of `#handler-programs`: the code that a handler process runs. scripts/build-handler-programs.js
 * builds it from `child/`. It is source text, so that bundlers include it in an application's bundle.
 *
 * Alternatives not chosen:
 * - Forking a file of this package, which does not exist in a bundle.
 * - `Function.toString`, which breaks when a bundler or a coverage tool injects helpers into the function.
 */
export declare const programs: Readonly<Record<'main' | 'watchdog', string>>;
