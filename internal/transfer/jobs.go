package transfer

import (
	"encoding/json"
	"errors"
	"fmt"

	"queend/client"
	"queend/internal/state"
)

// The results and unusual outcomes of jobs follow the groups, whose cursors they need, and precede the timers, which
// may be cancelled for one group. The cancel of a message is in its own line, so that no worker gets it in between.

// jobOutcome is an outcome as the broker exports and imports it.
type jobOutcome struct {
	Outcome string `json:"outcome"`
	Group   string `json:"consumerGroup,omitempty"`
	jobPlace
	Time       string          `json:"time"`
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
	TransactionID string `json:"transactionId"`
	Offset        *int64 `json:"offset,omitempty"`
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
			if job := &page.Outcomes[i]; e.covers(job) {
				err = e.line(exportLine{Kind: "job", Queue: queue, Job: job})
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
func (e *exporter) covers(job *jobOutcome) bool {
	inPartition := e.onlyPartition == "" || state.JobHome(job.Partition) == state.JobHome(e.onlyPartition)
	inTime := !e.isTooNew(&client.Record{Time: job.Time})
	selected := inPartition && inTime
	return job.TimerKey != "" || selected
}

// jobImport is the part of an importer that deals with the outcomes of jobs.
type jobImport struct {
	outcomes   keyedBatch[*jobOutcome]
	outcomesOf string // the queue of that batch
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
	for _, at := range []*jobPlace{&v.Job.jobPlace, v.Job.First, v.Job.To} {
		if at != nil && at.Offset != nil {
			at.Offset = m.partition(v.Queue, at.Partition).stored.translate(*at.Offset)
		}
	}
	m.outcomesOf = v.Queue
	if m.outcomes.add(v.Job, m.location, size) {
		return m.flush()
	}
	return nil
}

func (m *importer) storeOutcomes(batch []*jobOutcome) error {
	ctx, cancel := m.Context(0)
	defer cancel()
	return m.Post(ctx, "/internal/import/jobs", map[string]any{"queue": m.outcomesOf, "outcomes": batch}, new(struct{}))
}
