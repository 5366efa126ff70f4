package fuzz

import (
	"slices"

	"queend/internal/kv"
	"queend/internal/queue/consume"
)

var (
	keyNames  = []string{"k1", "k2", "k3"} // of rows, timers and stream state
	lockNames = []string{"l1", "l1", "l2"}
)

// keyed makes a command that needs data format 4.
func (g *gen) keyed() op {
	switch n := g.IntN(45); {
	case n >= 40:
		return g.timerOperation()
	case n < 6:
		return kvOp{g.kvItems(1 + g.IntN(3))}
	case n < 12:
		return g.lock()
	case n < 18:
		return timersOp{g.timerItems(1 + g.IntN(3)), g.producer()}
	case n < 20:
		return g.delayedPush()
	case n < 26:
		return fireOp{}
	case n < 27:
		return switchOp{g.oneIn(3)}
	case n < 28:
		return restartOp{g.oneIn(2), pick(g.Rand, int64(0), 400*second)}
	case n < 35:
		return g.txnWithRiders()
	case g.h.m.stream == nil || g.oneIn(12):
		return registerOp{pick(g.Rand, "h1", "h2")}
	}
	return g.cycle()
}

// keys returns n different keys.
func (g *gen) keys(n int) []string {
	keys := slices.Clone(keyNames)
	g.Shuffle(len(keys), func(i, j int) { keys[i], keys[j] = keys[j], keys[i] })
	return keys[:n]
}

func (g *gen) kvItems(n int) (items []kvItem) {
	for _, key := range g.keys(n) {
		g.n++
		it := kvItem{
			Kind: pick(g.Rand, kv.Get, kv.Put, kv.Put, kv.PutIfAbsent, kv.Delete, kv.Incr, kv.Incr, kv.Check),
			Key:  key, Value: pick(g.Rand, "2", `"v`+itoa(g.n)+`"`), TTL: pick(g.Rand, int64(0), 1, 5, 60), Required: g.oneIn(3), Bounded: g.oneIn(2),
		}
		if it.Kind == kv.Check || (it.Kind == kv.Put || it.Kind == kv.Delete) && g.oneIn(2) {
			it.Expect = pick(g.Rand, "none", "latest", "latest", "older")
		}
		items = append(items, it)
	}
	return items
}

func (g *gen) lock() op {
	return lockOp{
		Kind: pick(g.Rand, kv.LockAcquire, kv.LockAcquire, kv.LockRenew, kv.LockRelease),
		Name: pick(g.Rand, lockNames...), Owner: pick(g.Rand, "", "ann", "bob"), Token: pick(g.Rand, "latest", "latest", "older"),
		TTL: pick(g.Rand, int64(1), 5, 60), Limit: pick(g.Rand, int64(1), 1, 2), Slot: pick(g.Rand, int64(0), 0, 1),
	}
}

func (g *gen) timerItems(n int) (items []timerItem) {
	for _, key := range g.keys(n) {
		it := timerItem{Key: key, Message: g.item(), Seconds: pick(g.Rand, int64(0), 1, 1, 5, 30, 700), Cancel: g.oneIn(4), Recurs: g.oneIn(5)}
		it.Message.Txn = orText(it.Message.Txn, "t"+itoa(g.n))
		items = append(items, it)
	}
	return items
}

// delayedItem returns an item whose id, if it has one, is in no item of others.
func (g *gen) delayedItem(others []pushItem) pushItem {
	it := g.item()
	it.Delay = pick(g.Rand, int64(1), 1, 5, 30)
	if slices.ContainsFunc(others, func(other pushItem) bool { return other.Txn == it.Txn }) {
		it.Txn = ""
	}
	return it
}

func (g *gen) delayedPush() op {
	o := pushOp{Producer: g.producer()}
	if g.oneIn(2) {
		o.Items = append(o.Items, g.item())
	}
	for range 1 + g.IntN(3) {
		o.Items = append(o.Items, g.delayedItem(o.Items))
	}
	return o
}

func (g *gen) txnWithRiders() op {
	var o txnOp
	if g.oneIn(2) {
		o = g.txn().(txnOp)
	} else if g.oneIn(3) {
		o.Parts = []txnPartOp{{Push: ptr(g.delayedItem(nil))}}
	}
	o.Riders = riders{KV: g.kvItems(g.IntN(3)), Timers: g.timerItems(g.IntN(3))}
	if g.oneIn(4) {
		o.Riders.KV = append(o.Riders.KV, kvItem{Kind: kv.Check, Key: pick(g.Rand, lockNames...), Expect: "latest", Required: true, Guard: true})
	}
	for range g.IntN(3) {
		o.Riders.Positions = append(o.Riders.Positions, consume.Position{
			Queue: pick(g.Rand, g.queues...), Partition: pick(g.Rand, g.parts...), Group: g.group(), Offset: offset(g.IntN(8)),
			Forget: g.oneIn(4), Metadata: pick(g.Rand, "", "m1", "m2"), Mode: pick(g.Rand, "", "all"),
		})
	}
	return o
}

func (g *gen) cycle() op {
	o := cycleOp{Source: g.leaseRef("row")}
	if o.Source.Kind == "row" {
		o.Source.Kind = pick(g.Rand, "row", "row", "row", "", "", "bogus")
	}
	for _, key := range g.keys(g.IntN(3)) {
		g.n++
		o.State = append(o.State, stateItem{key, pick(g.Rand, "", itoa(g.n), itoa(g.n))})
	}
	for range g.IntN(3) {
		o.Pushes = append(o.Pushes, g.item())
	}
	return o
}
