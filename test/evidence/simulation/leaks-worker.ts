/** Prints the result of `retainedFunctions` for each workload named in the arguments, as a JSON array. */
import { retainedFunctions } from './leaks.js';
import { workloadNamed } from './workloads.js';

const counts: number[] = [];
for (const name of process.argv.slice(2)) counts.push(await retainedFunctions(workloadNamed(name)));
console.log(JSON.stringify(counts));
