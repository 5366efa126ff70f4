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

/**
 * Adds the parallel queue exports, in which the group exporter has a job in most states. Each is named after its state.
 * @returns the leased message of the running job
 */
export async function fillJobs(broker) {
  await broker.configure('exports', { delivery: 'parallel', redeliveryDelayMs: 3_600_000 });
  async function start(id) {
    await broker.push('exports', 'Default', [id]);
    return (await broker.pop('exports', 'exporter', { worker: 'exporter-1', leaseSeconds: 3600 }))[0];
  }
  await broker.complete(await start('completed-1'), '{"rows":12345678901234567890}');
  await broker.ack([await start('failed-1')], 'dlq', 'no such report');
  await broker.ack([await start('retrying-1')], 'failed', 'the database is busy');
  const running = await start('running-1');
  await broker.progress('exports', running, '{"done":30,"total":120,"message":"Writing the rows"}');
  await broker.push('exports', 'Default', ['waiting-1', 'waiting-2', 'cancelled-1']);
  await broker.post('jobs/exports/cancelled-1/cancel');
  await broker.push('exports', 'Default', ['scheduled-1'], { delayMs: 3_600_000 });
  return running;
}
