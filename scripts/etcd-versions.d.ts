// Type declarations for etcd-versions.js, which the TypeScript tests import.

/** An etcd release series that can be built from the Go module proxy. */
export type MinorVersion = '3.5' | '3.6' | '3.7';

export type Program = 'etcd' | 'etcdctl' | 'etcdutl';

export declare const releases: Readonly<Record<MinorVersion, string>>;
export declare const cache: string;
export declare const programs: readonly Program[];
export declare function pathOf(version: MinorVersion, program: Program): string;
export declare function isBuilt(version: MinorVersion): boolean;
