"""Runs the order pipeline that examples/README.md describes."""

import json
import sys
import urllib.request

API = sys.argv[1] + "/api/v1"
ORDERS = [
    {"id": "o1", "customer": "ada", "cents": 1200},
    {"id": "o2", "customer": "ada", "cents": -1},
    {"id": "o3", "customer": "ada", "cents": 500},
    {"id": "o4", "customer": "bob", "cents": 700},
]


def call(path, body=None):
    """Makes a GET request, or a POST if there is a body. Returns None for 204."""
    data = None if body is None else json.dumps(body).encode()
    with urllib.request.urlopen(API + path, data, timeout=30) as response:
        return None if response.status == 204 else json.load(response)


def push(queue, transaction_id, order):
    """Uses one partition for each customer, which keeps that customer's orders in order."""
    item = {"queue": queue, "partition": order["customer"], "transactionId": transaction_id, "payload": order}
    [result] = call("/push", {"items": [item]})
    if result["status"] == "failed":
        raise RuntimeError(result["error"])


def ack(message, status, error=None):
    body = {key: message[key] for key in ("transactionId", "partitionId", "leaseId", "consumerGroup")}
    [result] = call("/ack", {**body, "status": status, "error": error})
    if not result["success"]:  # a rejected ack also gets 200
        raise RuntimeError(result["error"])


for order in ORDERS:
    push("orders", order["id"], order)

# A real worker runs until it gets a signal. This one stops after the last order.
left = len(ORDERS)
while left > 0:
    batch = call("/pop/queue/orders?consumerGroup=billing&subscriptionMode=all&wait=true&timeout=20000")
    for message in batch["messages"] if batch else []:
        order = message["data"]
        left -= 1
        if order["cents"] <= 0:
            ack(message, "dlq", "invalid amount")
            print("rejected", order["id"])
            break  # the lease has ended, and the next pop delivers the rest of the batch
        # The receipt's id derives from the order, so a redelivery creates no second receipt.
        push("receipts", "receipt-" + order["id"], order)
        ack(message, "completed")
        print("billed", order["id"])
