// Keeps data from the broker up to date, and shows it in parts of the page.

import { failure, loading } from '../components/states.js';
import { APIError, costOf } from './api.js';
import { h, morph } from './dom.js';

/**
 * A source waits this many times as long as the broker took to answer it, so that each costs a
 * third of a percent of a core.
 */
const REST = 300;

/** The longest wait, in milliseconds. A page must not go stale just when the broker is in trouble. */
const LONGEST_REST = 60_000;

/** How soon to try again while the broker is down, in milliseconds. */
export const RETRY = 2000;

/** Loads everything on the page again, as after an action. */
export const refreshAll = () => dispatchEvent(new Event('refresh'));

/** @template Data */
export class Source {
  /** @type {{data: Data} | undefined} */ #last;
  /** @type {Error | undefined} */ #error;
  /** @type {(() => void)[]} */ #views = [];
  #attempt = new AbortController();
  #timer = 0;
  #lastCost = 0;
  #overdue = false;
  #signal;
  #load;
  #interval;

  /**
   * @param {Page} page
   * @param {(signal: AbortSignal) => Promise<Data>} load
   * @param {number} [seconds] the least time between two loads; without it there is only one
   */
  constructor({ signal }, load, seconds) {
    this.#signal = signal;
    this.#load = load;
    this.#interval = seconds ? seconds * 1000 : Infinity;
    addEventListener('refresh', () => this.refresh(), { signal });
    document.addEventListener('visibilitychange', () => this.#overdue && this.#tick(), { signal });
    signal.addEventListener('abort', () => this.#stop());
    void this.refresh();
  }

  #stop() {
    clearTimeout(this.#timer);
    this.#attempt.abort();
  }

  /** A hidden tab asks for nothing until it is shown again. */
  #tick() {
    this.#overdue = document.hidden;
    if (!this.#overdue) void this.refresh();
  }

  /** Loads the data now. */
  async refresh() {
    this.#stop();
    if (this.#signal.aborted) return;
    const { signal } = (this.#attempt = new AbortController());
    let result, error;
    try {
      result = { data: await this.#load(signal) };
    } catch (thrown) {
      error = /** @type {Error} */ (thrown);
    }
    if (signal.aborted) return;
    const down = error instanceof APIError && error.unreachable;
    dispatchEvent(new CustomEvent('connection', { detail: down ? error?.message : '' }));
    this.#error = error;
    if (!down) this.#last = result; // while the broker is down, the last data is better than none

    // One slow answer may be chance, so only two in a row lengthen the wait.
    const wait = down ? RETRY : Math.max(this.#interval, Math.min(REST * this.#lastCost, REST * costOf(signal), LONGEST_REST));
    this.#lastCost = costOf(signal);
    if (wait < Infinity) this.#timer = setTimeout(() => this.#tick(), wait);
    this.redraw();
  }

  /** Shows the data that it has again. */
  redraw() {
    for (const draw of this.#views) draw();
  }

  /**
   * Returns an element that shows the data, or why there is none.
   * @param {(data: Data) => Child} render
   */
  view(render) {
    return this.#attach(render, () => (this.#error ? failure(this.#error) : loading()));
  }

  /**
   * Is view for a further use of the same data. It stays empty while there is none.
   * @param {(data: Data) => Child} render
   */
  extra(render) {
    return this.#attach(render, () => null);
  }

  /**
   * @param {(data: Data) => Child} render
   * @param {() => Child} otherwise
   */
  #attach(render, otherwise) {
    const element = h('div', { class: 'live' });
    const draw = () => morph(element, this.#last ? render(this.#last.data) : otherwise());
    this.#views.push(draw);
    draw();
    return element;
  }
}
