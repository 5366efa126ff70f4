package data

import (
	"queend/api/internal/httpx"
	"queend/internal/queue/consume"
	"queend/internal/queue/produce"
)

// The functions here check the items of a body against the token's queues claim, before any of
// them has an effect. They return false if they have written an error response.

// mayUseAll checks the queue of every item.
func mayUseAll[T any](r *httpx.Request, items []T, queueOf func(*T) string) bool {
	return checkEach(r, items, queueOf, r.MayUse)
}

func mayAck(r *httpx.Request, items []consume.AckItem) bool {
	return checkEach(r, items, func(it *consume.AckItem) string { return it.Partition },
		func(id string) bool { return r.MayUsePartition(id, true) })
}

// checkEach skips an item that has the key of the one before it, as most do.
func checkEach[T any](r *httpx.Request, items []T, keyOf func(*T) string, check func(string) bool) bool {
	if !r.Scope().Limited() {
		return true
	}
	for i := range items {
		if key := keyOf(&items[i]); (i == 0 || key != keyOf(&items[i-1])) && !check(key) {
			return false
		}
	}
	return true
}

func mayTransact(r *httpx.Request, ops []consume.TxnOp) bool {
	if !r.Scope().Limited() {
		return true
	}
	var before *produce.PushItem // a binary body can give one long name to very many items
	for _, op := range ops {
		switch {
		case op.Ack != nil && !r.MayUsePartition(op.Ack.Partition, true):
			return false
		case op.Push == nil, before != nil && op.Push.Queue == before.Queue:
		case !r.MayUse(op.Push.Queue):
			return false
		}
		before = op.Push
	}
	return true
}
