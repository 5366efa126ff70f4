package transfer

import (
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"time"
	"unique"

	"queend/client"
	"queend/internal/job"
	"queend/internal/state"
)

// The outcomes of jobs follow the groups, whose cursors they need, and precede the timers, which
// may be cancelled for one group. The cancel of a message is in its own line, so that no worker gets it in between.

// jobOutcome is an outcome as the broker exports and imports it.
type jobOutcome struct {
	Outcome string `json:"outcome"`
	Group   string `json:"consumerGroup,omitempty"`
	jobPlace
	Ranges     [][2]int64      `json:"ranges,omitempty"` // the first and the last offset of each
	Time       string          `json:"time,omitempty"`
	StartedAt  string          `json:"startedAt,omitempty"`
	Attempts   int64           `json:"attempts,omitempty"`
	RetryCount int64           `json:"retryCount,omitempty"`
	Worker     string          `json:"worker,omitempty"`
	Error      string          `json:"error,omitempty"`
	Value      json.RawMessage `json:"value,omitempty"`
	First      *jobPlace       `json:"first,omitempty"`
	To         *jobPlace       `json:"to,omitempty"`
	TimerKey   string          `json:"timerKey,omitempty"`
}

type jobPlace struct {
	Partition     string `json:"partition,omitempty"`
	TransactionID string `json:"transactionId,omitempty"`
	Offset        *int64 `json:"offset,omitempty"`
	Serial        int64  `json:"serial,omitempty"`
}

// jobs writes the outcomes of a queue. A server without their route has none.
func (e *exporter) jobs(queue string) error {
	for after := new(""); after != nil; {
		var page struct {
			Outcomes []jobOutcome
			Next     *string
		}
		ctx, cancel := e.Context(0)
		err := e.Post(ctx, "/internal/export/jobs", map[string]string{"queue": queue, "after": *after}, &page)
		cancel()
		if lacksRoute(err) {
			return nil
		}
		for i := 0; i < len(page.Outcomes) && err == nil; i++ {
			if x := &page.Outcomes[i]; e.covers(x) {
				err = e.line(exportLine{Kind: "job", Queue: queue, Job: x})
			}
		}
		if err != nil {
			return fmt.Errorf("the jobs of queue %q: %w", queue, err)
		}
		after = page.Next
	}
	return nil
}

// covers reports whether the flags that narrow the export leave an outcome in. They leave all timers in.
func (e *exporter) covers(x *jobOutcome) bool {
	inPartition := e.onlyPartition == "" || state.JobHome(x.Partition) == state.JobHome(e.onlyPartition)
	hasMessages := x.Offset != nil || x.Ranges != nil // an import leaves it out if it lacks them
	inTime := hasMessages || !e.isTooNew(&client.Record{Time: x.Time})
	selected := inPartition && inTime
	return x.TimerKey != "" || selected
}

// jobImport is the part of an importer that deals with the outcomes of jobs.
type jobImport struct {
	outcomes   keyedBatch[*jobOutcome]
	outcomesOf string // the queue of that batch

	names map[jobName]*jobOutcome // see lastWithID
}

// lastWithID returns the later of a message and the last one with its id so far. An export of 0.4.0 has the partitions
// of a pool one after another, so the job that is stored last need not be the last. That one then gets a name (J1).
func (m *importer) lastWithID(name jobName, msg *message, last seenID) seenID {
	delete(m.names, name)
	if msg.pushed <= 0 || msg.Offset == nil {
		return seenID{}
	}
	if partition := unique.Make(msg.Partition); msg.pushed >= last.pushed || partition == last.partition {
		return seenID{pushed: msg.pushed, offset: *msg.Offset, partition: partition}
	}
	pushed := time.UnixMicro(last.pushed).UTC().Format(time.RFC3339Nano)
	m.names[name] = &jobOutcome{
		Outcome: "named", Partition: last.partition.Value(), TransactionID: name.id, Offset: new(last.offset),
		Time: pushed, StartedAt: pushed,
	}
	last.isStored = false
	return last
}

// addNames adds the names of lastWithID to the batch. Their messages must be stored.
func (m *importer) addNames() error {
	if len(m.names) == 0 {
		return nil
	}
	names := m.names
	m.names = map[jobName]*jobOutcome{}
	for name, x := range names {
		if err := m.addOutcome(&exportLine{Queue: name.queue, Job: x}, len(name.id)); err != nil {
			return err
		}
	}
	return nil
}

// addOutcome adds an outcome to its batch, with the offsets that its messages have now.
func (m *importer) addOutcome(v *exportLine, size int) error {
	if v.Job == nil {
		return errors.New(`the line of a job has no "job"`)
	}
	if len(m.outcomes.ops) == 0 || v.Queue != m.outcomesOf {
		if err := m.flush(); err != nil {
			return err
		}
	}
	m.outcomesOf = v.Queue
	for _, one := range m.translateOutcome(v.Queue, *v.Job) {
		if m.outcomes.add(&one, m.location, size) {
			if err := m.flush(); err != nil {
				return err
			}
		}
	}
	return nil
}

// translateOutcome returns what an outcome says of the copies of its messages. Any other message that the broker has
// with such an id is another job, or has its own outcomes.
func (m *importer) translateOutcome(queue string, x jobOutcome) (all []jobOutcome) {
	copies := m.partition(queue, x.Partition).copies
	if x.Ranges != nil {
		for x.Ranges = range slices.Chunk(copies.translateRanges(x.Ranges), job.MaxRanges) {
			all = append(all, x)
		}
		return all
	}
	if x.Offset != nil {
		x.Offset = copies.translate(*x.Offset)
		if x.Offset == nil {
			return nil
		}
	}
	for _, at := range []*jobPlace{x.First, x.To} {
		if at != nil && at.Offset != nil {
			at.Offset = m.partition(queue, at.Partition).stored.translate(*at.Offset)
		}
	}
	return []jobOutcome{x}
}

func (m *importer) storeOutcomes(batch []*jobOutcome) error {
	ctx, cancel := m.Context(0)
	defer cancel()
	return m.Post(ctx, "/internal/import/jobs", map[string]any{"queue": m.outcomesOf, "outcomes": batch}, new(struct{}))
}
