import { createRequire } from 'node:module';

/** Where to find ts-node, and how the parent has configured it. */
export interface TsNodeSetup {
  /** The path or URL from which `ts-node` is resolved. */
  readonly from: string;
  /** Its options as JSON, without those that contain functions. */
  readonly options: string;
}

interface TsNode {
  register(options: unknown): unknown;
}

/** Returns the service of ts-node if it compiles the CommonJS modules of this process. */
export function registeredTsNode(): { readonly options: object } | undefined {
  return Reflect.get(process, Symbol.for('ts-node.register.instance')) as { options: object } | undefined;
}

/** Describes this process's ts-node. Unlike other loaders, it usually leaves no Node.js option to inherit. */
export function describeTsNode(from: string): TsNodeSetup | undefined {
  const service = registeredTsNode();
  return service && { from, options: JSON.stringify({ ...service.options, transformers: undefined }) };
}

/**
 * Registers ts-node, unless an inherited `--require` has already done so. Does nothing if it cannot be
 * resolved: the parent's copy then belongs to a tool, and the handler may not need it.
 */
export function registerTsNode({ from, options }: TsNodeSetup): void {
  if (registeredTsNode()) return;
  const load = createRequire(from);
  try {
    load.resolve('ts-node');
  } catch {
    return;
  }
  (load('ts-node') as TsNode).register(JSON.parse(options));
}
