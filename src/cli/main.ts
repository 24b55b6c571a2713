#!/usr/bin/env node
import { readFileSync } from 'node:fs';
import { commands, findCommand } from './commands.js';
import { didYouMean } from '../base/did-you-mean.js';
import { exitAsPid1On } from '../base/process-signals.js';
import { exitStatus, failureOf, usageError } from './failure.js';
import { helpOf, overviewOf } from './args/help.js';
import { crash } from './crash.js';
import { killCommands } from './exec/command-processes.js';
import { writeInBackground } from './io/background-output.js';
import { warn } from './io/printing.js';
import { limitWaitForStderr, tolerateFailures } from './io/stderr.js';
import { reportLibraryRetries } from './retrying.js';
import { Interrupted } from './signals.js';

async function main(args: readonly string[]): Promise<number> {
  const [first] = args;
  if (first === undefined) return printUsage(overviewOf(commands));
  if (first === '--help' || first === '-h') return print(overviewOf(commands));
  if (['--version', '-v', '-V', 'version'].includes(first)) return print(`${version()}\n`);
  if (first === 'help') return main([...args.slice(1), '--help']);
  if (first.startsWith('-')) throw usageError('options must come after the command. See conclave --help');
  const { command, args: own, group, second } = findCommand(args);
  if (command) return isHelpRequested(own) ? print(helpOf(command)) : command.run(own);
  const names = commands.map(({ name }) => name);
  if (group.length === 0) {
    const firstWords = [...new Set(names.map((name) => name.split(' ', 1)[0] ?? ''))];
    const advice = `See conclave --help${didYouMean(first, firstWords)}`;
    throw usageError(`unknown command ${JSON.stringify(first)}. ${advice}`);
  }
  if (isHelpRequested(own)) return print(overviewOf(group, first));
  if (second === undefined) return printUsage(overviewOf(group, first));
  const both = `${first} ${second}`;
  const advice = `See conclave ${first} --help${didYouMean(both, names)}`;
  throw usageError(`unknown command ${JSON.stringify(both)}. ${advice}`);
}

/** Prints the list of commands to stderr and returns the usage error status. */
function printUsage(overview: string): number {
  process.stderr.write(overview);
  return exitStatus.usage;
}

/** Returns whether help was requested. Arguments after `--` belong to the child command and are ignored. */
function isHelpRequested(args: readonly string[]): boolean {
  const end = args.indexOf('--');
  return (end < 0 ? args : args.slice(0, end)).some((arg) => arg === '--help' || arg === '-h');
}

function version(): string {
  const path = new URL('../../package.json', import.meta.url);
  return (JSON.parse(readFileSync(path, 'utf8')) as { version: string }).version;
}

function print(text: string): number {
  process.stdout.write(text);
  return exitStatus.ok;
}

// Node's deprecation warnings about gRPC are irrelevant to users of the CLI.
process.noDeprecation = true;

const commandLine = process.argv.slice(2);
if (findCommand(commandLine).command?.holdsLease) writeInBackground();
tolerateFailures(process.stderr);

// Ignore a pipe that the reader closed, as in `conclave ls | head -1`.
process.stdout.on('error', (error: NodeJS.ErrnoException) => {
  if (error.code !== 'EPIPE') throw error;
});

process.on('uncaughtException', (error) => void crash(error));
process.prependListener('exit', () => void killCommands());
exitAsPid1On(['SIGINT', 'SIGTERM', 'SIGHUP', 'SIGQUIT', 'SIGUSR2']);
reportLibraryRetries();

// Let the process exit naturally once everything is closed. This flushes the output and exposes leaked
// handles.
void main(commandLine)
  .catch((error: unknown) => {
    const failure = failureOf(error);
    if (!(failure instanceof Interrupted)) warn(failure);
    return failure.status;
  })
  .then((status) => {
    process.exitCode = status;
    limitWaitForStderr();
  });
