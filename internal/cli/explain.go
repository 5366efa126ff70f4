package cli

import (
	"fmt"
	"strings"

	"queend/client"
	"queend/internal/exit"
)

// The broker answers many reads of a queue that does not exist, or that it
// holds back, like those of an empty one. The functions here find out which it
// is and say so on the standard error. They only add to a result that has been
// obtained, so a failed lookup, for example for lack of a role, is passed over.

// Errors of a read by offset.
const (
	unknownQueue = "UNKNOWN_TOPIC_OR_PARTITION"
	outOfRange   = "OFFSET_OUT_OF_RANGE"
)

// missing says that a queue does not exist, or that a partition of it, if one
// is given, has never had a message. It returns "" otherwise.
func (r *remote) missing(queue, partition string) string {
	ctx, cancel := r.ctx(0)
	defer cancel()
	found, err := r.FindOffsets(ctx, []client.Moment{{Queue: queue, Partition: partition, Time: endOfTime}})
	switch {
	case err != nil:
		return ""
	case found[0].Error == unknownQueue:
		return fmt.Sprintf("queue %q does not exist", queue)
	case partition != "" && found[0].HighWatermark == 0:
		return fmt.Sprintf("queue %q has no partition %q that ever had a message", queue, partition)
	}
	return ""
}

// endOfTime is later than every message, so that looking for it reads none.
const endOfTime = "2200-01-01T00:00:00Z"

// pauses describes the maintenance modes that are on, "" when there are none.
func (r *remote) pauses() string {
	ctx, cancel := r.ctx(0)
	defer cancel()
	m, err := r.Maintenance(ctx)
	if err != nil {
		return ""
	}
	var on []string
	if m.PopMaintenanceMode {
		on = append(on, popsPaused)
	}
	if m.MaintenanceMode || m.BufferedMessages > 0 {
		on = append(on, fmt.Sprintf("pushes are paused by maintenance: %d buffered messages are not in their queues yet", m.BufferedMessages))
	}
	return strings.Join(on, "; ")
}

const popsPaused = "pops are paused: pop maintenance is on"

// notePauses says which maintenance modes are on.
func (r *remote) notePauses() {
	if text := r.pauses(); text != "" {
		r.note("%s", text)
	}
}

// explainEmpty says why there are no things to show of a queue.
func (r *remote) explainEmpty(things, queue, partition string) {
	if text := r.missing(queue, partition); text != "" {
		r.note("%s", text)
	} else {
		r.note("no %s in queue %q", things, queue)
	}
	r.notePauses()
}

// queueFailed reports an error about a queue with its name.
func (r *remote) queueFailed(queue string, err error) int {
	if text := r.missing(queue, ""); text != "" {
		r.note("%s: %v", text, err)
		r.notePauses()
		return exit.Failure
	}
	return r.failed(fmt.Errorf("queue %q: %w", queue, err))
}
