// Takes the screenshots of docs/operate/console.md from a demo and a cluster of its own: node screenshots.js QUEEND DIRECTORY
// Further arguments name the pictures to take, instead of all.

import { execSync, spawn } from 'node:child_process';
import { createInterface } from 'node:readline';
import { chromium } from '@playwright/test';
import { Cluster } from './test/support/cluster.js';

const [binary, directory, ...only] = process.argv.slice(2);
process.env.QUEEND_BINARY = binary;

/** The address of each picture, and what to click there. */
const PICTURES = [
  { name: 'overview', at: '', height: 870 },
  { name: 'queue', at: 'queues/orders', height: 800, colorScheme: 'dark' },
  { name: 'options', at: 'queues/orders/options' },
  { name: 'group', at: 'queues/orders/groups/fulfilment' },
  { name: 'flow', at: 'queues/images/groups/resizer?prefix=tea', height: 700, colorScheme: 'dark' },
  { name: 'jobs', at: 'queues/exports/jobs?state=running', height: 424 },
  { name: 'messages', at: 'messages?queue=orders&text=customer-1042', height: 560, colorScheme: 'dark' },
  { name: 'message', at: 'queues/orders/groups/fulfilment', click: ['td.fill a'], height: 960 },
  { name: 'dead-letters', at: 'dead-letters?queue=emails', height: 620 },
  { name: 'replay', at: 'dead-letters?queue=emails', click: ['td.actions button', 'dialog summary'], height: 780, colorScheme: 'dark' },
  { name: 'timers', at: 'timers/emails', height: 480 },
  { name: 'keys', at: 'state?namespace=sales', height: 400, colorScheme: 'dark' },
  { name: 'system', at: 'system/audit', height: 600 },
  { name: 'cluster', at: 'system/cluster', height: 800, ofCluster: true },
];

async function addressOf(demo) {
  for await (const line of createInterface(demo.stdout)) {
    const [url] = line.match(/http:\S+/) ?? [];
    if (url) return url;
  }
  throw new Error('the demo has not started');
}

const demo = spawn(binary, ['demo', '-port', '0'], { stdio: ['ignore', 'pipe', 'inherit'] });
const browser = await chromium.launch({ executablePath: process.env.CHROMIUM ?? execSync('command -v chromium').toString().trim() });
const cluster = new Cluster();
try {
  const url = await addressOf(demo);
  await cluster.start();
  await cluster.lose(2);
  for (const { name, at, click = [], height = 700, colorScheme, ofCluster } of PICTURES) {
    if (only.length > 0 && !only.includes(name)) continue;
    const page = await browser.newPage({ viewport: { width: 1280, height }, colorScheme });
    await page.goto(`${ofCluster ? cluster.members[0].url : url}#/${at}`);
    for (const selector of click) await page.locator(selector).first().click();
    await page.mouse.move(0, 0);
    await page.waitForTimeout(1000);
    await page.screenshot({ path: `${directory}/${name}.png` });
    await page.close();
  }
} finally {
  demo.kill();
  await cluster.remove();
  await browser.close();
}
