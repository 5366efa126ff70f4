package consume

import (
	"errors"
	"slices"

	"queend"
	"queend/internal/store"
)

// The acks of local messages must not depend on the bucket (OS27). A request with several partitions therefore waits for
// it only briefly, as a pop does, and then refuses just the items of the partitions that need it.

// errUnavailable is the error of those items. Clients recognize it by its first word.
const errUnavailable = "storage_unavailable: the message is offloaded, and the bucket cannot be read now; repeat the ack"

func namesSeveralPartitions(items []AckItem) bool {
	return slices.ContainsFunc(items, func(it AckItem) bool { return it.Partition != items[0].Partition })
}

// runAroundBucket is run, but after a failure of the bucket it settles one partition at a time.
func (a *ackPlan) runAroundBucket(group string, items []AckItem) ([]AckResult, queend.LSN, error) {
	results, lsn, err := a.run(group, items)
	if err == nil || !a.patience.Hurried || !store.IsBucketFailure(err) {
		return results, lsn, err
	}
	a.forgetReads()
	return a.inParts(group, items, 1, a.runOrRefuse)
}

// runOrRefuse is run for the items of one partition, and gives them a failure of the bucket as their result.
func (a *ackPlan) runOrRefuse(group string, items []AckItem) ([]AckResult, queend.LSN, error) {
	results, lsn, err := a.run(group, items)
	if !store.IsBucketFailure(err) {
		return results, lsn, err
	}
	a.unread, a.unreadErr = a.unread+len(items), err
	text := errUnavailable
	if !errors.Is(err, store.ErrUnavailable) {
		text = err.Error() // it names the lost object
	}
	return refuseAll(len(items), text), a.svc.engine.Log.Last(), nil
}
