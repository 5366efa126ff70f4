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
