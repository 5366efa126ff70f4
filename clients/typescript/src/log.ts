import { format } from 'node:util';
import { cut, orElse } from './report.js';

const MAX_BYTES = 64 << 10; // the broker's limit for one attempt
const LINE_OVERHEAD = 8; // what it counts for a line besides the text
const MAX_LINE_BYTES = 8 << 10; // so that one line cannot use up the log

/** The lines of a handler that are not sent yet. */
export class Log {
  #lines: string[] = [];
  #bytes = 0; // of all lines so far

  /** Returns whether the line is the first for the next request. It never throws. */
  add(values: unknown[]): boolean {
    if (this.#bytes > MAX_BYTES) return false;
    const line = cut(orElse('(the line cannot be read)', () => format(...values)), MAX_LINE_BYTES);
    this.#bytes += Buffer.byteLength(line) + LINE_OVERHEAD;
    return this.#lines.push(line) === 1;
  }

  take(): string[] {
    return this.#lines.splice(0);
  }

  /** Drops all further lines, because the broker takes no more. */
  end(): void {
    this.#lines = [];
    this.#bytes = Infinity;
  }
}
