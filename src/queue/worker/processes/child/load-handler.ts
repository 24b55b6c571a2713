import { createRequire } from 'node:module';
import { fileURLToPath } from 'node:url';
import type { ProcessHandler } from '../process-handler.js';
import { registeredTsNode } from '../ts-node.js';

/** Returns the default export of a module. @throws if it cannot be loaded or is not a function */
export async function loadHandler(url: string): Promise<ProcessHandler> {
  const exported = defaultOf(await load(url));
  // In an ES module that was compiled to CommonJS, the default export is nested one level deeper.
  const found = typeof exported === 'function' ? exported : defaultOf(exported);
  if (typeof found === 'function') return found as ProcessHandler;
  throw new TypeError(
    'its default export is not a function. Use `export default handler` or `module.exports = handler`.',
  );
}

/** Uses `require` for a file that only a CommonJS hook compiles, such as that of ts-node or `@swc/register`. */
async function load(url: string): Promise<unknown> {
  const path = fileURLToPath(url);
  const required = (): unknown => ({ default: createRequire(url)(path) as unknown });
  // `import` would bypass ts-node in favor of Node's type stripping, which accepts less syntax.
  if (registeredTsNode() && /\.(c?ts|tsx)$/.test(path)) {
    try {
      return required();
    } catch (error) {
      if (codeOf(error) !== 'ERR_REQUIRE_ESM') throw error;
      return import(url);
    }
  }
  try {
    return await import(url);
  } catch (error) {
    // oxlint-disable-next-line typescript/no-deprecated -- CommonJS hooks still register there
    const isHooked = Object.keys(createRequire(url).extensions).some(
      (each) => path.endsWith(each) && each !== '.js',
    );
    if (codeOf(error) !== 'ERR_UNKNOWN_FILE_EXTENSION' || !isHooked) throw error;
    return required();
  }
}

function codeOf(error: unknown): unknown {
  return error instanceof Error && 'code' in error ? error.code : undefined;
}

function defaultOf(module: unknown): unknown {
  return typeof module === 'object' && module !== null && 'default' in module ? module.default : undefined;
}
