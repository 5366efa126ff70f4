/**
 * Gives every page something to show. In the queue orders, the group billing has two dead letters,
 * a lease on the partition customer-8, and a message that blocks the partition customer-7.
 * @returns the address of a message
 */
export async function fillShop(broker) {
  await broker.push('orders', 'cleo', ['dead-1', 'dead-2'], { headers: { shop: 'eu' }, payload: { total: 42, city: 'Oslo' } });
  await broker.giveUp('orders', 'billing', 'unknown currency');
  await broker.push('orders', 'customer-8', ['held-1']);
  await broker.pop('orders', 'billing', { worker: 'billing-1', leaseSeconds: 3600 });
  await broker.push('orders', 'customer-7', ['bad-1', 'next-1'], { headers: { shop: 'us' } });
  await broker.block('orders', 'billing');
  await broker.push('mail', 'welcome', ['mail-1']);
  const [{ partitionId }] = (await broker.get('messages', { transactionId: 'bad-1' })).messages;
  await broker.post('traces', { partitionId, transactionId: 'bad-1', consumerGroup: 'billing', eventType: 'charge', data: { step: 1 } });
  return `messages/${partitionId}/bad-1`;
}

/** Adds a recurring timer, a row, a permit, a stream query and an ephemeral queue. */
export async function fillState(broker) {
  await broker.schedule('orders', ['daily'], '{"report":1}', { cron: '0 9 * * *', timeZone: 'Europe/Rome', headers: { shop: 'eu' } });
  await broker.put('carts', ['eu/alice'], JSON.stringify({ items: 'x'.repeat(300) }));
  await broker.lock('acquire', 'export', { owner: 'exporter-1', ttlSeconds: 3600 });
  await broker.post('/streams/v1/queries', { name: 'totals', source_queue: 'orders', sink_queue: 'mail', config_hash: '1' });
  await broker.post('ephemeral/push', { queue: 'presence', messages: [{ payload: 'ada' }] });
}

/** Adds the group mailer to the queue mail, with a flow policy whose only key is paused. */
export async function fillFlow(broker) {
  await broker.setFlow('mail', 'mailer', { keySeparator: '/', perKey: { concurrency: 5, rate: { messages: 600, perSeconds: 60 } } });
  await broker.post('consumer-groups/mailer/queues/mail/flow/keys/welcome/pause', { seconds: 3600 });
  await broker.pop('mail', 'mailer');
}
