/**
 * `#handler-programs`: what the process of a handler runs. scripts/build-handler-programs.js makes it of `child/`.
 *
 * Source text, so that it goes into the bundle of a service. Rejected: forking a file of this package, which a bundle does not have;
 * `Function.toString`, which breaks when a bundler or a coverage tool adds its helpers to the function.
 */
export declare const programs: Readonly<Record<'main' | 'watchdog', string>>;
