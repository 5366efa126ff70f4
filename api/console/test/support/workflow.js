// Stands in for the worker of a job with steps.

import { path } from './broker.js';

/** Leases the next job of a queue, and returns the calls of its worker. */
export async function deliver(broker, queue) {
  const [message] = await broker.pop(queue, 'shop', { batch: 1, leaseSeconds: 3600 });
  const { transactionId, leaseId } = message;
  const route = path`jobs/${queue}/${transactionId}`;
  let { written: sequence } = await broker.get(`${route}/journal`);
  return {
    message,
    /** A value is sent exactly as it is written. */
    record(kind, name, { value, ...more } = {}) {
      const members = JSON.stringify({ leaseId, sequence: ++sequence, kind, name, ...more });
      return broker.post(`${route}/steps`, value === undefined ? members : `${members.slice(0, -1)},"value":${value}}`);
    },
    suspend: (wake) => broker.post(`${route}/suspend`, { leaseId, ...wake }),
  };
}

/** Pushes a job to a new job queue, and leases it. */
export async function startWorkflow(broker, queue, id) {
  await broker.configure(queue, { delivery: 'parallel' });
  await broker.push(queue, 'Default', [id]);
  return deliver(broker, queue);
}

/** Returns the items of some children for the queue parcels. */
export const parcels = (n) => Array.from({ length: n }, (_, i) => ({ queue: 'parcels', preset: 'jobs', payload: i }));

/**
 * Adds the job order-7 of the queue checkout, which has taken one event and left one unused. It is suspended for the
 * event approved and for the last of its three children. The others have completed and failed.
 */
export async function fillWorkflow(broker) {
  const worker = await startWorkflow(broker, 'checkout', 'order-7');
  await worker.record('step', 'charge', { value: '{"id":12345678901234567890}' });
  await worker.record('step', 'notify', { error: 'the mail server is down' });
  await worker.record('wait', 'payment', { event: 'paid' });
  for (const [name, id] of [['paid', 'p-1'], ['paid', 'p-1'], ['note', 'n-1']]) {
    await broker.post('jobs/checkout/order-7/events', { name, id, value: `about ${name}` });
  }
  await worker.record('received', 'payment', { number: 1 });
  await worker.record('children', 'pack', { items: parcels(3) });
  await broker.complete((await deliver(broker, 'parcels')).message, '"label-1"');
  await broker.ack([(await deliver(broker, 'parcels')).message], 'dlq', 'out of stock');
  await worker.record('wait', 'approval', { event: 'approved', delayMs: 3_600_000 });
  await worker.suspend({ events: 3, childrenEnded: 3 });
}
