package transfer

import (
	"fmt"
	"iter"

	"queend/client"
	"queend/internal/state"
)

// An id names the last job to take it (J1), which may be in any partition of its pool. An export therefore has the
// messages of a pool in the order of their pushes, and an import stores them in that order.

// byPool groups the partitions that are written together. Any that is not in a pool stands alone. So does a numbered
// one, which comes first because it is from before its queue had pools.
func byPool(partitions []string) [][]string {
	var numbered, pools [][]string
	index := map[string]int{}
	for _, name := range partitions {
		home := state.JobHome(name)
		switch i, exists := index[home]; {
		case state.IsNumbered(name):
			numbered = append(numbered, []string{name})
		case exists:
			pools[i] = append(pools[i], name)
		default:
			index[home], pools = len(pools), append(pools, []string{name})
		}
	}
	return append(numbered, pools...)
}

// partitionHead is the next message of a partition.
type partitionHead struct {
	line   *exportLine // nil at the end
	pushed int64
	err    error
	next   func() (*exportLine, bool)
}

func (h *partitionHead) advance() error {
	h.line, _ = h.next()
	if h.line != nil {
		h.pushed = microsOf(h.line.Time)
	}
	return h.err
}

// pool writes the messages of some partitions, the oldest first. page is the first read of the first partition.
func (e *exporter) pool(queue string, partitions []string, page client.Fetched) error {
	heads, pages := make([]partitionHead, len(partitions)), make([]client.Fetched, len(partitions))
	pages[0] = page
	for i, name := range partitions {
		next, stop := iter.Pull(func(yield func(*exportLine) bool) {
			if err := e.partition(queue, name, pages[i], yield); err != nil {
				heads[i].err = fmt.Errorf("partition %q: %w", name, err)
			}
		})
		defer stop()
		heads[i].next = next
		if err := heads[i].advance(); err != nil {
			return err
		}
	}
	for {
		var oldest *partitionHead
		for i := range heads {
			isOlder := oldest == nil || heads[i].pushed < oldest.pushed
			if heads[i].line != nil && isOlder {
				oldest = &heads[i]
			}
		}
		if oldest == nil {
			return nil
		}
		if err := e.line(*oldest.line); err != nil {
			return err
		}
		if err := oldest.advance(); err != nil {
			return err
		}
	}
}
