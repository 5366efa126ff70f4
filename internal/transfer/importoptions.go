package transfer

import (
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"time"

	"queend/client"
	"queend/internal/cli/remote"
	"queend/internal/state"
)

// optionsImport is the part of an importer that deals with priorities and lifetimes.
type optionsImport struct {
	withoutPriorities map[string]bool // the imported queues on which the option priorities is off
	switchedOn        []string        // those on which it is on only for the import
	keepsPriority     map[string]bool // whether other queues have it, for the timers that name them
	settledAt         time.Time       // when the messages that had expired before the import have expired again
}

// notePriorities records the option priorities as the line of a queue has set it.
func (m *importer) notePriorities(v *exportLine, on bool) {
	if !v.Merge {
		m.withoutPriorities[v.Queue] = !on
		m.switchedOn = slices.DeleteFunc(m.switchedOn, func(queue string) bool { return queue == v.Queue })
	}
}

// admitPriority turns the option priorities on if a message or a timer would otherwise lose its priority. The
// source has stored such a priority before its option was turned off, and would obey it again (FL35).
func (m *importer) admitPriority(v *exportLine) error {
	if v.Priority == 0 || v.Kind == "deadLetter" {
		return nil
	}
	isOff, isImported := m.withoutPriorities[v.Queue]
	if !isImported && v.Kind == "timer" {
		return m.dropRefusedPriority(v)
	}
	if !isOff {
		return nil
	}
	m.withoutPriorities[v.Queue], m.switchedOn = false, append(m.switchedOn, v.Queue)
	return m.setPriorities(v.Queue, true)
}

// dropRefusedPriority removes the priority of a timer if the broker would refuse it. The import has not set the
// options of its queue, which may have been deleted before the export.
func (m *importer) dropRefusedPriority(timer *exportLine) error {
	if _, known := m.keepsPriority[timer.Queue]; !known {
		var options struct{ Priorities bool }
		q, err := remote.Request(m.Remote, m.QueueSummary, timer.Queue)
		if err == nil {
			err = json.Unmarshal(q.Options, &options)
		}
		if err != nil && !errors.Is(err, client.ErrNotFound) {
			return err
		}
		m.keepsPriority[timer.Queue] = options.Priorities
		if !options.Priorities {
			m.Note("the timers of queue %q lose their priority, because it lacks the option priorities", timer.Queue)
		}
	}
	if !m.keepsPriority[timer.Queue] {
		timer.Priority = 0
	}
	return nil
}

func (m *importer) setPriorities(queue string, on bool) error {
	_, err := m.configure(map[string]any{"queue": queue, "mode": "merge", "options": map[string]any{"priorities": on}})
	if err != nil {
		return fmt.Errorf("queue %q: setting priorities to %v: %w", queue, on, err)
	}
	return nil
}

// pushExpiring pushes messages with what is left of their lifetimes. One that has expired is pushed too, because
// groups may have yet to pass it, or to make it a dead letter. It gets the shortest lifetime.
func (m *importer) pushExpiring(items []message) ([]messageResult, error) {
	expired := false
	for i := range items {
		if expires := items[i].expires; !expires.IsZero() {
			items[i].TTLSeconds = int(min(secondsUntil(expires), state.MaxTTLSeconds))
			expired = expired || time.Until(expires) <= 0
		}
	}
	results, err := m.send(items)
	if expired {
		m.settledAt = time.Now().Add(time.Second)
	}
	return results, err
}

// finishOptions undoes admitPriority, and waits until no consumer can get a message that had expired.
func (m *importer) finishOptions() (err error) {
	for _, queue := range m.switchedOn {
		err = errors.Join(err, m.setPriorities(queue, false))
	}
	time.Sleep(time.Until(m.settledAt))
	return err
}
