// Type declarations for unpack-release.js, which the TypeScript tests import.

export declare function unpackRelease(root: string, commit: string): string;
