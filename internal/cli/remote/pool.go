package remote

import (
	"fmt"
	"net/http"

	"queend/client"
	"queend/internal/state"
)

// On a parallel queue, the name of a pool stands for all its partitions (P9).

func (o options) parallel() bool { return o.text("delivery") == "parallel" }

func isParallel(q *client.QueueDetail) bool {
	o, err := decodeOptions(q.Options)
	return err == nil && o.parallel() // other servers may send no options
}

// IsParallel reports whether a queue exists and delivers in parallel.
func (r *Remote) IsParallel(queue string) (bool, error) {
	q, err := Request(r, r.QueueSummary, queue)
	if HasStatus(err, http.StatusNotFound) {
		return false, nil
	}
	return isParallel(&q), err
}

// namesPool reports whether the value of -partition stands for a pool.
func (r *Remote) namesPool(queue, name string) (bool, error) {
	if name == "" || !state.IsPoolName(name) {
		return false, nil
	}
	return r.IsParallel(queue)
}

// SelectPartitions returns the partitions that the value of -partition stands for, which are all if it is empty.
func SelectPartitions(q *client.QueueDetail, name string) (selected []string) {
	parallel := isParallel(q)
	for _, p := range q.Partitions {
		inPool := parallel && state.InPoolNamed(p.Name, name)
		if name == "" || p.Name == name || inPool {
			selected = append(selected, p.Name)
		}
	}
	return selected
}

// hasPool reports whether a name is known to stand for a pool with a partition.
func (r *Remote) hasPool(queue, name string) bool {
	if is, err := r.namesPool(queue, name); err != nil || !is {
		return false
	}
	q, err := Request(r, r.Queue, queue)
	return err == nil && len(SelectPartitions(&q, name)) > 0
}

func describePartition(name string, isPool bool) string {
	if isPool {
		return fmt.Sprintf("pool %q (all priorities)", name)
	}
	return fmt.Sprintf("partition %q", name)
}
