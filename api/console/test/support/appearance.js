// Checks that a page is accessible in light and dark, and fits into a narrow window.

import AxeBuilder from '@axe-core/playwright';
import { expect } from '@playwright/test';

/** By default, each run would load axe-core again, and open a second page that only frames need. */
async function axe(page, scope) {
  const axeSource = (await page.evaluate(() => 'axe' in window)) ? ';' : undefined;
  return new AxeBuilder({ page, axeSource }).setLegacyMode().include(scope).options({ resultTypes: ['violations'], preload: false });
}

/** Checks the open dialog, or else the page. */
export async function check({ page, dialog }, what) {
  const scope = (await dialog.count()) > 0 ? 'dialog' : 'html';
  await page.emulateMedia({ colorScheme: 'light' });
  const light = await (await axe(page, scope)).analyze();
  await page.emulateMedia({ colorScheme: 'dark' });
  const dark = await (await axe(page, scope)).withRules(['color-contrast', 'link-in-text-block']).analyze(); // the other rules ignore colours
  const findings = [...light.violations, ...dark.violations]
    .filter(({ impact }) => impact === 'serious' || impact === 'critical')
    .flatMap(({ id, nodes }) => nodes.map(({ html, failureSummary }) => `${id}: ${html} ${failureSummary}`));
  expect.soft(findings, what).toEqual([]);

  const wide = page.viewportSize();
  await page.setViewportSize({ width: 400, height: 800 });
  expect.soft(await page.locator(scope).evaluate((box) => box.scrollWidth - box.clientWidth), `overflow of ${what}`).toBe(0);
  await page.setViewportSize(wide);
}
