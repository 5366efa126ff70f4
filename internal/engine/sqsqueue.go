package engine

import (
	"strings"

	"queend/internal/queue/header"
	"queend/internal/state"
)

// servedAnnotation marks a FIFO queue to which the SQS API has sent, if nothing else shows that.
const servedAnnotation = "sqs.served"

// IsSQSFIFO reports whether a queue is a FIFO queue of the SQS API, and not only named like one. Only that API keeps
// annotations. CreateQueue may leave none, so its queues are also recognised by the options that it sets (SQ14).
func IsSQSFIFO(q *state.Queue) bool {
	const completedSeconds, dedupSeconds = 60, 300
	asCreated := q.Options.CompletedRetentionSeconds == completedSeconds && q.Options.DedupWindowSeconds == dedupSeconds
	served := asCreated || q.Annotations != nil // also if the last one has been removed
	return strings.HasSuffix(q.Name, header.FIFOSuffix) && served
}

// NoteSQSSend adds to a record what makes IsSQSFIFO true of a queue with the name of a FIFO queue.
func (e *Engine) NoteSQSSend(rec *state.Record, q *state.Queue) {
	if strings.HasSuffix(q.Name, header.FIFOSuffix) && !IsSQSFIFO(q) {
		rec.Add(state.Annotate(q.ID, map[string]string{servedAnnotation: "true"}))
	}
}
