// Gives each test its own broker, and fails it if the page reports an error or calls another origin.

import { test as base, expect } from '@playwright/test';
import { Broker } from './broker.js';
import { Console } from './console.js';
import { startProxy } from './proxy.js';

export { expect };

export const test = base.extend({
  /** Further environment variables of the broker. */
  settings: [{}, { option: true }],

  /** With a prefix, the browser reaches the broker through a proxy. */
  prefix: ['', { option: true }],

  async broker({ settings }, use) {
    const broker = new Broker(settings);
    try {
      await broker.start();
      await use(broker);
    } finally {
      await broker.remove();
    }
  },

  async ui({ page, broker, prefix, settings }, use) {
    const proxy = prefix ? await startProxy(broker, prefix) : undefined;
    const ui = new Console(page, proxy?.url ?? broker.url);
    const hasTokens = settings.JWT_ENABLED === 'true';
    if (hasTokens) ui.expectFailures(401); // that is how the console learns that it needs a token
    const problems = await watch(ui);
    await use(ui);
    page.removeAllListeners();
    // The next test gets the same tab, and its broker may get the same port.
    if (hasTokens && page.url().startsWith(ui.url)) await page.evaluate(() => sessionStorage.clear());
    proxy?.close();
    expect(problems, 'errors and foreign requests of the page').toEqual([]);
  },
});

/** Returns a list to which it adds what must not happen in any test. */
async function watch(ui) {
  const { page, expectedFailures } = ui;
  const problems = [];
  page.on('pageerror', (error) => problems.push(`uncaught: ${error.stack}`));
  page.on('console', (message) => {
    const text = message.text();
    const expected = text.startsWith('Failed to load resource') && expectedFailures.some((status) => text.includes(status));
    if (message.type() === 'error' && !expected) problems.push(`console: ${text} ${message.location().url}`);
  });
  page.on('request', (request) => {
    if (!request.url().startsWith(ui.url) && !request.url().startsWith('blob:')) problems.push(`foreign request: ${request.url()}`);
  });
  await page.addInitScript(() => {
    addEventListener('securitypolicyviolation', (event) => console.error(`${event.violatedDirective} is violated by ${event.blockedURI}`));
  });
  return problems;
}
