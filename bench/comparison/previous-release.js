const [version, commit] = ['0.4', '12a7474'];

/** The release with which the benchmarks compare the current code. Its commit is its name in `--peers`. */
export const previous = { commit, title: `Conclave ${version}` };

/** The goal of a scenario in which the previous release takes part. @type {import('./goals.js').Target} */
export const noRegression = { over: commit, atLeast: 1 };
