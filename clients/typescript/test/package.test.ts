// Installs the tarball into an empty project, and runs the examples of the manual there.

import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import {
  copyFileSync, cpSync, mkdirSync, mkdtempSync, readdirSync, readFileSync, rmSync, symlinkSync, writeFileSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { after, before, test, type TestContext } from 'node:test';
import { startBroker } from 'queend';

const project = mkdtempSync(join(tmpdir(), 'queend-project-'));
const tool = (name: string) => resolve('node_modules/.bin', name);

function run(program: string, args: string[], env = {}) {
  return execFileSync(program, args, { cwd: project, env: { ...process.env, ...env }, encoding: 'utf8', timeout: 60_000 });
}

function checkTypes(...files: string[]) {
  run(tool('tsc'), ['--strict', '--module', 'nodenext', '--skipLibCheck', '--types', 'node',
    '--typeRoots', resolve('node_modules/@types'), '--rewriteRelativeImportExtensions', '--outDir', 'out', ...files]);
}

async function withBroker(t: TestContext, program: string, ...args: string[]) {
  const { url, stop } = await startBroker();
  t.after(stop);
  return run(program, args, { QUEEND_URL: url, QUEEND_TOKEN: '' });
}

/** Returns the code blocks of a page in one language, each with the file that its first line names, if any. */
function blocksOf(page: string, language: string) {
  const pattern = new RegExp(`^\`{3}${language}\n((?:(?://|#) (\\S+\\.\\w+)\n)?.*?)^\`{3}$`, 'gms');
  return [...readFileSync(`../../${page}`, 'utf8').matchAll(pattern)].map(([, code, file]) => ({ code: code!, file }));
}

/** Writes the blocks of a page that name no file as one program, and returns the output that its comments promise. */
function extract(page: string, name: string) {
  const code = blocksOf(page, 'ts').filter(({ file }) => !file).map((block) => block.code).join('');
  writeFileSync(join(project, name), code);
  const output = [...code.matchAll(/\/\/ prints (.*)/g)].map(([, line]) => `${line}\n`).join('');
  assert.notEqual(output, '');
  return output;
}

before(() => {
  writeFileSync(join(project, 'package.json'), '{"type":"module"}');
  const [tarball] = run(resolve('../../packaging/client-packages'), ['.']).split('\n');
  run('npm', ['install', '--offline', '--no-audit', '--silent', `./${tarball}`]);
});
after(() => rmSync(project, { recursive: true }));

test("the README's example runs in Node.js, under tsx and in a bundle", async (t) => {
  const output = extract('README.md', 'readme.ts');
  assert.equal(await withBroker(t, 'node', 'readme.ts'), output);
  assert.equal(await withBroker(t, tool('tsx'), 'readme.ts'), output);
  run(tool('esbuild'), ['readme.ts', '--bundle', '--platform=node', '--format=esm', '--outfile=bundle.js', '--log-level=warning']);
  assert.equal(await withBroker(t, 'node', 'bundle.js'), output);
});

test("the examples of the client's page run, and have the right types for ESM and CommonJS", async (t) => {
  const output = extract('docs/start/typescript-client.md', 'page.ts');
  assert.equal(await withBroker(t, tool('tsx'), 'page.ts'), output);
  writeFileSync(join(project, 'old.cts'), `import queend = require('queend');
    const queue = new queend.Queend().queue<number>('q');
    // @ts-expect-error the payload has another type
    void (() => queue.push('text'));
    queue.push(1, { id: 'a' }).then(({ id }) => console.log(id));`);
  checkTypes('page.ts', 'old.cts');
  assert.equal(await withBroker(t, 'node', 'out/old.cjs'), 'a\n');
});

// The package docs runs the files that a guide starts in a shell.
test('the examples of the guides run, and have the right types', async (t) => {
  const sources: string[] = [];
  for (const name of ['start/first-job.md', ...readdirSync('../../docs/guide').map((file) => `guide/${file}`)]) {
    const page = `docs/${name}`;
    const blocks = blocksOf(page, 'ts');
    mkdirSync(join(project, name), { recursive: true });
    sources.push(...blocks.map(({ file = 'main.ts' }) => join(name, file)));
    for (const { file, code } of blocks) {
      if (file) writeFileSync(join(project, name, file), code);
    }
    for (const { file } of blocks) {
      if (file?.endsWith('.test.ts')) await t.test(name, () => void run('node', [join(name, file)]));
    }
    if (blocks.every(({ file }) => file)) continue;
    await t.test(name, async (t) => {
      const output = extract(page, join(name, 'main.ts'));
      assert.equal(await withBroker(t, 'sh', '-ec', `cd ${name}; node main.ts`), output);
    });
  }
  checkTypes(...new Set(sources));
});

test('npm pack builds the code in a checkout that has none', () => {
  const checkout = join(project, 'checkout');
  for (const name of ['src', 'package.json', 'tsconfig.json', 'tsconfig.build.json', '.gitignore']) {
    cpSync(name, join(checkout, name), { recursive: true });
  }
  symlinkSync(resolve('node_modules'), join(checkout, 'node_modules'));
  const [{ files }] = JSON.parse(run('npm', ['pack', '--json', '--silent', checkout])) as [{ files: { path: string }[] }];
  const paths = files.map(({ path }) => path);
  for (const name of ['esm/index.js', 'esm/index.d.ts']) assert.ok(paths.includes(`dist/${name}`), name);
});

test('the example application does all its work', async (t) => {
  copyFileSync('../../examples/shop/shop.ts', join(project, 'shop.ts'));
  checkTypes('shop.ts');
  const script = `"\${QUEEND_BINARY:-queend}" apply "$1" && node shop.ts`;
  const output = await withBroker(t, 'sh', '-c', script, 'sh', resolve('../../examples/shop/queues.yaml'));
  const lines = output.trim().split('\n');
  assert.deepEqual(lines.filter((line) => line.startsWith('order 7')), ['order 7 placed', 'order 7 paid', 'order 7 shipped']);
  assert.equal(lines.filter((line) => line.startsWith('mail: order')).length, 6);
  assert.equal(lines.filter((line) => /^mail: .*: (please pay|on its way)$/.test(line)).length, 2);
  assert.ok(lines.includes('the checkout is shipped as parcel-tea and parcel-cups'), lines.join('\n'));
  assert.ok(lines.includes('the export is at /files/sales.csv'), lines.join('\n'));
  assert.ok(lines.includes('the other export is cancelled'), lines.join('\n'));
});
