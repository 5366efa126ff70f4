import { numbered } from './support/broker.js';
import { expect, test } from './support/fixtures.js';

const AWKWARD = `<i>'a' "b"</i> /../\\ %2F?&=+ ü😀`;

test('ephemeral queues are paged, reset and deleted', async ({ ui, page, broker }) => {
  const first = async () => (await broker.get('ephemeral/queues')).queues[0];
  await ui.open('state/ephemeral');
  await expect(ui.main).toContainText('No ephemeral queues');
  await broker.post('ephemeral/configure', { queue: AWKWARD, options: { maxLength: 2, policy: 'dropOldest' } });
  await broker.post('ephemeral/push', { queue: AWKWARD, messages: [{ payload: 1 }, { payload: 22 }, { payload: 333 }] });
  for (const queue of numbered('q', 50)) await broker.post('ephemeral/push', { queue, messages: [{ payload: 1 }] });
  await page.keyboard.press('r');
  const row = ui.rows('Ephemeral queues').first();
  await expect(row.getByRole('cell')).toHaveText([AWKWARD, 'declared', '2', '5 B', '0', '1', /Reset/]);
  await expect(page.locator('i')).toHaveCount(0);
  await ui.button('Next page').click();
  await expect(ui.column('Ephemeral queues')).toHaveText(['q0049']);
  await ui.button('First page').click();
  await expect(row).toContainText(AWKWARD);

  await ui.button('Reset', row).click();
  await expect(ui.dialog).toContainText('It holds 2 messages');
  await ui.confirm('Reset');
  expect(await first()).toMatchObject({ queue: AWKWARD, depth: 0 });
  await ui.button('Delete', row).click();
  await ui.confirm('Delete');
  expect(await first()).toMatchObject({ queue: 'q0000' });
  expect((await broker.get('audit?action=ephemeral.delete')).entries).toMatchObject([{ queue: AWKWARD }]);
});
