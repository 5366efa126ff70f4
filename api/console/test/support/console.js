// The console as a user handles it: by the roles and names of what is on the page.

import { expect } from '@playwright/test';
import { tokenFor } from './broker.js';

export class Console {
  /** The statuses, or network errors, with which this test expects requests to fail. */
  expectedFailures = [];

  constructor(page, url) {
    this.page = page;
    this.url = url;
    this.main = page.getByRole('main');
    this.dialog = page.getByRole('dialog');
    this.toast = page.locator('.toasts p').last();
  }

  expectFailures(...statuses) {
    this.expectedFailures.push(...statuses);
  }

  /** Goes to a view, and waits until it has its data. */
  async open(route = '') {
    const address = `${this.url}#/${route}`;
    if (this.page.url() === address) await this.page.reload();
    else if (!this.page.url().startsWith(this.url)) await this.page.goto(address);
    else await this.page.evaluate((to) => new Promise((resolve) => {
      addEventListener('hashchange', () => resolve(), { once: true });
      location.href = to;
    }), address);
    await expect(this.main.locator('> *').first()).toBeAttached();
    await expect(this.main.locator('.loading')).toHaveCount(0);
  }

  async enterToken(token) {
    await this.page.getByLabel('Token', { exact: true }).fill(token);
    await this.button('Sign in').click();
  }

  async signIn(claims) {
    await this.open();
    await this.enterToken(tokenFor(claims));
    await expect(this.page.getByRole('button', { name: 'Sign out' })).toBeVisible();
  }

  /**
   * Shortens the page's timers. The console polls less often when the broker is slow, so on a busy
   * machine no timeout would be long enough for a test that waits for the next poll.
   */
  hurry() {
    return this.page.addInitScript(() => {
      const { setTimeout } = window;
      window.setTimeout = (action, ms) => setTimeout(action, Math.min(ms, 250));
    });
  }

  button(name, within = this.main) {
    return within.getByRole('button', { name, exact: true });
  }

  link(name, within = this.main) {
    return within.getByRole('link', { name, exact: true });
  }

  card(title) {
    return this.main.locator('section').filter({ has: this.page.getByRole('heading', { name: title, exact: true }) });
  }

  rows(table) {
    return this.page.getByRole('group', { name: table, exact: true }).locator('tbody tr');
  }

  row(table, text) {
    return this.rows(table).filter({ hasText: text });
  }

  /** Returns the cells of a table's column, counted from 1. */
  column(table, n = 1) {
    return this.rows(table).locator(`td:nth-child(${n})`);
  }

  /** Returns the value of a figure or a fact. */
  value(label) {
    return this.page.locator('dt').and(this.page.getByText(label, { exact: true })).locator('+ dd');
  }

  /** Presses the button of the dialog, and waits until its action has succeeded. */
  async confirm(name) {
    await this.button(name, this.dialog).click();
    await expect(this.page.locator('dialog')).toHaveCount(0);
  }

  /** Presses the one Copy button of a part of the page, and returns what it has copied. */
  async copy(within) {
    await this.button('Copy', within).click();
    await expect.poll(() => this.page.evaluate(() => navigator.clipboard.readText())).not.toBe('');
    return this.page.evaluate(async () => {
      const text = await navigator.clipboard.readText();
      await navigator.clipboard.writeText('');
      return text;
    });
  }
}
