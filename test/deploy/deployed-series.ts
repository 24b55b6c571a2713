/** The release series of etcd that the files in deploy/ run. */
export const deployedSeries = '3.7';
