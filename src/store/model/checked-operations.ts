/**
 * The operation builders that applications use. They reject unknown options, a check that the library's own
 * transactions do not pay for.
 */
import type { Bytes } from '../../base/bytes.js';
import { checkOptions } from '../../base/wait.js';
import * as operations from './operations.js';
import type {
  GetOp,
  GetOptions,
  PutOp,
  PutOptions,
  RangeLike,
  RemoveOp,
  RemoveOptions,
} from './operations.js';

/** The names of the options of each operation. */
export const operationOptions: Readonly<Record<'get' | 'put' | 'remove', readonly string[]>> = {
  get: [
    'limit',
    'revision',
    'sort',
    'serializable',
    'keysOnly',
    'countOnly',
    'minModRevision',
    'maxModRevision',
    'minCreateRevision',
    'maxCreateRevision',
  ],
  put: ['lease', 'prevKv', 'ignoreValue', 'ignoreLease'],
  remove: ['prevKv'],
};

/** Builds an operation that reads a key or a range, for a transaction or `store.do`. */
export function get(target: RangeLike, options: GetOptions = {}): GetOp {
  checkOptions(options, operationOptions.get, 'get');
  return operations.get(target, options);
}

/** Builds an operation that writes a key, for a transaction or `store.do`. */
export function put(key: Bytes, value: Bytes, options: PutOptions = {}): PutOp {
  checkOptions(options, operationOptions.put, 'put');
  return operations.put(key, value, options);
}

/** Builds an operation that deletes a key or a range, for a transaction or `store.do`. */
export function remove(target: RangeLike, options: RemoveOptions = {}): RemoveOp {
  checkOptions(options, operationOptions.remove, 'remove');
  return operations.remove(target, options);
}
