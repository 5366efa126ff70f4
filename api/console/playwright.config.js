import { accessSync, constants } from 'node:fs';
import { delimiter, join } from 'node:path';
import { defineConfig } from '@playwright/test';

function isProgram(path) {
  try {
    accessSync(path, constants.X_OK);
    return true;
  } catch {
    return false;
  }
}

// Without an executablePath, Playwright would ask to download a browser. The headless shell is
// Chromium without its user interface, and needs less CPU time.
const onPath = ['chromium-headless-shell', 'chromium'].flatMap((name) => process.env.PATH.split(delimiter).map((directory) => join(directory, name)));
const chromium = (process.env.CHROMIUM ? [process.env.CHROMIUM] : onPath).find(isProgram);
if (!chromium) throw new Error('The tests need Chromium. Put chromium on PATH, or set CHROMIUM to the path of the program.');

export default defineConfig({
  testDir: 'test',
  testMatch: '*.spec.js',
  fullyParallel: true,
  forbidOnly: Boolean(process.env.CI),
  workers: 2,
  reporter: 'list',
  // These only end a test that hangs, so they leave room for a busy machine.
  timeout: 120_000,
  expect: { timeout: 20_000 },
  use: {
    actionTimeout: 20_000,
    screenshot: 'only-on-failure',
    reuseContext: true, // opening a window costs more than most tests do, and each broker is an origin of its own
    timezoneId: 'Asia/Kolkata', // not UTC, so that a time that is sent without conversion is noticed
    permissions: ['clipboard-read', 'clipboard-write'],
    launchOptions: {
      executablePath: chromium,
      args: ['--disable-quic', '--disable-background-networking', '--disable-component-update', '--disable-sync', '--disable-gpu'],
    },
  },
});
