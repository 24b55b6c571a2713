export function changedFiles(): string[];
export function testFoldersOf(files: readonly string[]): string[];
