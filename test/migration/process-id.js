// A handler for child processes, in both libraries.
export default () => process.pid;
