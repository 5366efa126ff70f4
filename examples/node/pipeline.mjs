// Runs the order pipeline that examples/README.md describes.

const api = `${process.argv[2]}/api/v1`;
const orders = [
  { id: "o1", customer: "ada", cents: 1200 },
  { id: "o2", customer: "ada", cents: -1 },
  { id: "o3", customer: "ada", cents: 500 },
  { id: "o4", customer: "bob", cents: 700 },
];

// Makes a GET request, or a POST if there is a body. Returns null for 204.
async function call(path, body) {
  const response = await fetch(api + path, body && { method: "POST", body: JSON.stringify(body) });
  if (!response.ok) throw new Error(`${path}: ${response.status} ${await response.text()}`);
  return response.status === 204 ? null : response.json();
}

// Uses one partition for each customer, which keeps that customer's orders in order.
async function push(queue, transactionId, order) {
  const [result] = await call("/push", { items: [{ queue, partition: order.customer, transactionId, payload: order }] });
  if (result.status === "failed") throw new Error(result.error);
}

async function ack({ transactionId, partitionId, leaseId, consumerGroup }, status, error) {
  const [result] = await call("/ack", { transactionId, partitionId, leaseId, consumerGroup, status, error });
  if (!result.success) throw new Error(result.error); // a rejected ack also gets 200
}

for (const order of orders) await push("orders", order.id, order);

// A real worker runs until it gets a signal. This one stops after the last order.
let left = orders.length;
while (left > 0) {
  const batch = await call("/pop/queue/orders?consumerGroup=billing&subscriptionMode=all&wait=true&timeout=20000");
  for (const message of batch?.messages ?? []) {
    const order = message.data;
    left--;
    if (order.cents <= 0) {
      await ack(message, "dlq", "invalid amount");
      console.log("rejected", order.id);
      break; // the lease has ended, and the next pop delivers the rest of the batch
    }
    // The receipt's id derives from the order, so a redelivery creates no second receipt.
    await push("receipts", `receipt-${order.id}`, order);
    await ack(message, "completed");
    console.log("billed", order.id);
  }
}
