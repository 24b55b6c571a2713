import { describe, expect, it } from 'vitest';
import { progressBar, StatusLine, type TerminalOutput } from '../../../src/cli/io/status-line.js';

describe('a status line', () => {
  function terminal(isTTY: boolean, columns = 80): TerminalOutput & { text: string } {
    return {
      ...{ isTTY, columns, text: '' },
      write(text: string): void {
        this.text += text;
      },
    };
  }

  it('overwrites itself and is cleared on disposal', () => {
    const screen = terminal(true);
    {
      using line = new StatusLine(screen);
      line.show('one');
      line.show('one');
      line.show('two');
    }
    expect(screen.text).toBe('\rone\x1b[K\r\rtwo\x1b[K\r\r\x1b[K');
  });

  it('never fills the last column, where a terminal would wrap', () => {
    const screen = terminal(true, 10);
    new StatusLine(screen).show('0123456789abc');
    expect(screen.text).toBe('\r012345678\x1b[K\r');
  });

  it('writes nothing without a terminal', () => {
    const log = terminal(false);
    {
      using line = new StatusLine(log);
      line.show('one');
    }
    expect(log.text).toBe('');
  });

  it.each([
    [0, 12, '[                        ]   0 %  0 of 12 jobs'],
    [4, 12, '[########                ]  33 %  4 of 12 jobs'],
    [12, 12, '[########################] 100 %  12 of 12 jobs'],
    [0, 0, '[########################] 100 %  0 of 0 jobs'],
    [4, undefined, '4 jobs'],
  ])('shows %d of %s as %s', (done, total, text) => {
    expect(progressBar(done, total, 'jobs')).toBe(text);
  });
});
