/** Returns the environment that makes the CLI run `code` on SIGURG, which it neither handles nor forwards. */
export function onSigurg(code: string, setup = ''): { readonly NODE_OPTIONS: string } {
  const program = `${setup}; process.on('SIGURG', () => { ${code} })`;
  return { NODE_OPTIONS: `--import=data:text/javascript;base64,${btoa(program)}` };
}
