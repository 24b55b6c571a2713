export function isOnPath(program: string): boolean;
export function canInstall(): boolean;
export function install(packages: readonly string[]): boolean;
