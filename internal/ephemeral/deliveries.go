package ephemeral

import (
	"cmp"
	"iter"

	"github.com/tidwall/btree"
)

// delivery is a message that a group has read and not finished. It is either leased, or has come back and waits
// for the next pop.
type delivery struct {
	message  *message
	group    *group
	attempts int64
	until    int64 // the end of the lease; 0 if it has come back
}

// deliveries has each delivery of a queue in all, and either in leased or in both of the other trees.
type deliveries struct {
	all        *btree.BTreeG[delivery] // by message and group
	leased     *btree.BTreeG[delivery] // by until
	returned   *btree.BTreeG[delivery] // by group and message
	returnedIn *btree.BTreeG[delivery] // by group, partition and message
}

func byMessage(a, b delivery) bool {
	return a.message.seq < b.message.seq || a.message == b.message && a.group.id < b.group.id
}

func byLeaseEnd(a, b delivery) bool {
	return a.until < b.until || a.until == b.until && byMessage(a, b)
}

func byGroup(a, b delivery) bool {
	return cmp.Or(cmp.Compare(a.group.id, b.group.id), cmp.Compare(a.message.seq, b.message.seq)) < 0
}

func byPartition(a, b delivery) bool {
	return cmp.Or(cmp.Compare(a.group.id, b.group.id), cmp.Compare(a.message.partitionID, b.message.partitionID),
		cmp.Compare(a.message.seq, b.message.seq)) < 0
}

func (t *deliveries) list(d delivery) {
	if d.until != 0 {
		t.leased.Set(d)
		return
	}
	t.returned.Set(d)
	t.returnedIn.Set(d)
}

func (t *deliveries) unlist(d delivery) {
	if d.until != 0 {
		t.leased.Delete(d)
		return
	}
	t.returned.Delete(d)
	t.returnedIn.Delete(d)
}

// setDelivery adds or replaces the delivery of a message to a group.
func (q *queue) setDelivery(d delivery) {
	if q.deliveries == nil {
		q.deliveries = &deliveries{newTree(byMessage), newTree(byLeaseEnd), newTree(byGroup), newTree(byPartition)}
		q.charge(deliveriesBytes)
	}
	t := q.deliveries
	if old, replaced := t.all.Set(d); replaced {
		t.unlist(old)
	} else {
		q.charge(deliveryBytes)
	}
	t.list(d)
}

// removeDelivery removes a delivery that the queue has.
func (q *queue) removeDelivery(d delivery) {
	t := q.deliveries
	t.all.Delete(d)
	t.unlist(d)
	q.charge(-deliveryBytes)
	if t.all.Len() == 0 {
		q.deliveries = nil
		q.charge(-deliveriesBytes)
	}
}

func (q *queue) delivery(g *group, m *message) (d delivery, found bool) {
	if q.deliveries == nil {
		return d, false
	}
	return q.deliveries.all.Get(delivery{message: m, group: g})
}

// firstDue returns the delivery that needs attention first, and when. One whose message was dropped needs it at
// once, and is the first of all, because only the oldest messages are dropped. The queue must have deliveries.
func (t *deliveries) firstDue() (d delivery, due int64, found bool) {
	if d, _ = t.all.Min(); d.message.gone() {
		return d, 0, true
	}
	d, found = t.leased.Min()
	return d, d.until, found
}

// returnedTo yields the deliveries that have come back to a group in one partition, or with nil in all, oldest message
// first. It begins at the oldest message that is held, and so after those that were dropped.
func (q *queue) returnedTo(g *group, only *partition) iter.Seq[delivery] {
	return func(yield func(delivery) bool) {
		if q.deliveries == nil || q.length() == 0 {
			return
		}
		tree, first := q.deliveries.returned, q.oldest()
		if only != nil {
			tree = q.deliveries.returnedIn
			_, first, _ = only.messages.Min()
		}
		tree.Ascend(delivery{message: first, group: g}, func(d delivery) bool {
			return d.group == g && (only == nil || d.message.partition == only) && yield(d)
		})
	}
}

// complete ends a delivery for good.
func (q *queue) complete(d delivery) {
	q.removeDelivery(d)
	q.finish(d.message)
}

// fail ends a lease without success. The message comes back, unless that was its last attempt (E7, E8).
func (svc *Service) fail(q *queue, d delivery) Outcome {
	if d.attempts < q.options.RetryLimit {
		svc.bringBack(q, d)
		return Redelivered
	}
	q.drops.Retry++
	svc.totals.Drops.Retry++
	q.complete(d)
	return Acked
}

func (svc *Service) bringBack(q *queue, d delivery) {
	d.until = 0
	q.setDelivery(d)
	svc.wakeFirst(q, "", d.group)
	svc.wakeFirst(q, d.message.partition.name, d.group)
}
