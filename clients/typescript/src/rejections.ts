import { Stopped } from './errors.js';

let isInstalled = false;

/**
 * Keeps a Stopped error that nobody catches from ending the process, as in an async callback that awaits job.progress.
 * It lasts, because such a callback may outlive its job and its worker.
 *
 * A listener could not do this. It would count as the handler of all other rejections too, and those of the
 * application, which often exit, would still be called.
 */
export function ignoreUnhandledStops(): void {
  if (isInstalled) return;
  isInstalled = true;
  const events: NodeJS.EventEmitter = process;
  const emit = events.emit.bind(process);
  events.emit = (event, ...all: unknown[]) => {
    const isStop = event === 'unhandledRejection' && all[0] instanceof Stopped;
    return isStop || emit(event, ...all);
  };
}
