package ephemeral

import (
	"fmt"

	"github.com/tidwall/btree"

	"queend/internal/engine"
	"queend/internal/state"
)

// What each entity counts against QUEEN_EPHEMERAL_MAX_BYTES besides its name or payload: its struct, and its share of
// tree nodes that are half empty. TestTheCountedBytesCoverTheHeap compares these with the heap.
const (
	queueBytes      = 960
	groupBytes      = 160
	partitionBytes  = 512
	messageBytes    = 256
	cursorBytes     = 96
	deliveryBytes   = 352
	deliveriesBytes = 1600

	// claimBytes is the most that delivering one message can add.
	claimBytes = cursorBytes + deliveryBytes + deliveriesBytes
)

// nameCost allows for the allocator's rounding, and for removed names that the nodes of a tree still point to.
func nameCost(name string) int64 { return 2 * int64(len(name)) }

func queueCost(key string) int64       { return queueBytes + nameCost(key) }
func groupCost(name string) int64      { return groupBytes + nameCost(name) }
func partitionCost(name string) int64  { return partitionBytes + nameCost(name) }
func messageCost(payload []byte) int64 { return messageBytes + int64(cap(payload)) }

func (q *queue) charge(bytes int64) {
	q.memory += bytes
	q.totals.Bytes += bytes
}

// share is how many sixteenths of the memory may be in use after something is added. Consuming needs memory too, so
// a broker that pushes have filled must still have room for the groups and leases that empty it.
type share int64

const (
	forPushes share = 14 // and new queues
	forGroups share = 15
	forLeases share = 16
)

func (svc *Service) fits(bytes int64, s share) bool {
	return svc.totals.Bytes+bytes <= svc.limits.MaxBytes/16*int64(s)
}

func (svc *Service) errNoMemory() error {
	return engine.Refuse(engine.CodeEphemeralUnavailable, fmt.Sprintf(
		"the memory of ephemeral queues is full: consume or delete some, or raise QUEEN_EPHEMERAL_MAX_BYTES above %d",
		svc.limits.MaxBytes))
}

// isIdle reports whether a queue may be removed to make room (E22).
func (q *queue) isIdle() bool { return !q.declared && q.length() == 0 && q.polls == 0 }

// evict removes the idle queue that was used least recently, and reports whether there was one.
func (svc *Service) evict() bool {
	oldest := svc.idle.Front()
	if oldest != nil {
		svc.remove(oldest.Value.(*queue))
	}
	return oldest != nil
}

// makeRoom evicts queues until some bytes fit, or none is left to evict. It may release the lock.
func (svc *Service) makeRoom(bytes int64) {
	for !svc.fits(bytes, forPushes) && svc.evict() {
		svc.yield(1)
	}
}

// open returns a queue, and creates it if there is room. The caller must then call used.
func (svc *Service) open(key string) (*queue, error) {
	if q, found := svc.queues.Get(key); found {
		return q, nil
	}
	if err := svc.admitQueue(key); err != nil {
		return nil, err
	}
	return svc.create(key), nil
}

// admitQueue makes room for a new queue, or refuses it.
func (svc *Service) admitQueue(key string) error {
	if svc.queues.Len() >= svc.limits.MaxQueues && !svc.evict() {
		return engine.Refuse(engine.CodeEphemeralUnavailable, fmt.Sprintf(
			"there are too many ephemeral queues: delete some, or raise QUEEN_EPHEMERAL_MAX_QUEUES above %d",
			svc.limits.MaxQueues))
	}
	for evicted := 0; !svc.fits(queueCost(key), forPushes); evicted++ {
		if evicted == stepsPerHold || !svc.evict() {
			return svc.errNoMemory()
		}
	}
	return nil
}

func (svc *Service) create(key string) *queue {
	q := &queue{
		id: svc.nextSerial(), key: key, options: Options{}.inForce(svc.limits), totals: &svc.totals,
		fixed: queueCost(key), alarm: state.Never,
		messages:   *btree.NewMap[uint64, *message](treeDegree),
		partitions: *btree.NewMap[string, *partition](treeDegree),
	}
	q.charge(q.fixed)
	svc.queues.Set(key, q)
	return q
}

// remove removes a queue with all that it holds, in constant time.
func (svc *Service) remove(q *queue) {
	svc.queues.Delete(q.key)
	svc.alarms.Delete(q)
	if q.idle != nil {
		svc.idle.Remove(q.idle)
	}
	q.fixed = 0
	q.reset()
	*q = queue{id: q.id, polls: q.polls, removed: true} // pops and the nodes of trees may still point to it
}

// used ends every operation of a client on a queue.
func (svc *Service) used(q *queue, now int64) {
	q.usedAt = now
	if q.idle != nil {
		svc.idle.MoveToBack(q.idle)
	}
	svc.changed(q)
}

// changed brings a queue's place among the idle queues and the alarms up to date.
func (svc *Service) changed(q *queue) {
	switch idle := q.isIdle(); {
	case idle && q.idle == nil:
		q.idle = svc.idle.PushBack(q)
	case !idle && q.idle != nil:
		svc.idle.Remove(q.idle)
		q.idle = nil
	}
	svc.setAlarm(q)
	svc.peak = max(svc.peak, svc.totals.Bytes)
}

// shrinkBytes is the fall in memory that is worth a call of OnShrink.
const shrinkBytes = 4 << 20

func (svc *Service) reportShrink() {
	if svc.limits.OnShrink != nil && svc.peak-svc.totals.Bytes >= shrinkBytes {
		svc.peak = svc.totals.Bytes
		svc.limits.OnShrink()
	}
}
