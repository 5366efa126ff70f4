package remote

import (
	"cmp"
	"encoding/json"
	"fmt"
	"slices"

	"queend/client"
)

// timelineRow is an entry of a journal, with what has become of it.
type timelineRow struct {
	client.JournalEntry
	Status string `json:"status"`

	isOpen bool            // a sleep, a wait or a push of children that is not over
	value  json.RawMessage // for a received entry, that of its event
}

// The statuses of the events that no wait has taken.
const (
	eventUnused   = "unused"
	eventRepeated = "ignored, repeats an id"
)

// journalFacts has what the later entries of a journal say about the earlier ones.
type journalFacts struct {
	*client.Journal
	takenBy    map[int64]string // the wait of each event, by its number
	isReceived map[string]bool  // by the name of a wait
	hasEnded   map[int64]bool   // by the number of a child

	// These grow as the rows are made.
	eventValues map[int64]json.RawMessage
	eventIDs    map[string]bool
}

// timelineOf returns a row for each entry but those of single children, the oldest first.
func timelineOf(journal *client.Journal) (rows []timelineRow) {
	f := journalFacts{
		Journal: journal, takenBy: map[int64]string{}, isReceived: map[string]bool{}, hasEnded: map[int64]bool{},
		eventValues: map[int64]json.RawMessage{}, eventIDs: map[string]bool{},
	}
	for _, entry := range journal.Entries {
		switch entry.Kind {
		case client.EntryReceived:
			f.takenBy[entry.Number], f.isReceived[entry.Name] = entry.Name, true
		case client.EntryChild:
			f.hasEnded[entry.Number] = true
		}
	}
	for _, entry := range journal.Entries {
		if entry.Kind != client.EntryChild {
			rows = append(rows, f.rowOf(entry))
		}
	}
	return rows
}

func (f *journalFacts) rowOf(entry client.JournalEntry) timelineRow {
	row := timelineRow{JournalEntry: entry, value: entry.Value}
	switch entry.Kind {
	case client.EntryStep:
		row.Status = "finished"
		if entry.Error != "" {
			row.Status = "caught an error"
		}
	case client.EntrySleep:
		row.Status, row.isOpen = "until "+entry.Until.String(), entry.Until > f.Now
	case client.EntryWait:
		row.Status, row.isOpen = fmt.Sprintf("for event %q", entry.Event), !f.isReceived[entry.Name]
		if entry.Until != 0 {
			row.Status += " until " + entry.Until.String()
		}
	case client.EntryReceived:
		row.Status, row.value = fmt.Sprint("event ", entry.Number), f.eventValues[entry.Number]
		if entry.Number == 0 {
			row.Status = "timed out"
		}
	case client.EntryChildren:
		var ended int64
		for i := range entry.Count {
			if f.hasEnded[entry.Number+i] {
				ended++
			}
		}
		row.Status, row.isOpen = fmt.Sprintf("%d of %d ended", ended, entry.Count), ended < entry.Count
	case client.EntryEvent:
		row.Status = f.statusOfEvent(&entry)
		f.eventValues[entry.Number], f.eventIDs[entry.ID] = entry.Value, true
	}
	return row
}

func (f *journalFacts) statusOfEvent(event *client.JournalEntry) string {
	switch wait, isTaken := f.takenBy[event.Number]; {
	case isTaken:
		return fmt.Sprintf("taken by %q", wait)
	case event.ID != "" && f.eventIDs[event.ID]:
		return eventRepeated
	}
	return eventUnused
}

// childRow is a child of a job.
type childRow struct {
	Queue        string          `json:"queue"`
	ID           string          `json:"id"`
	State        client.JobState `json:"state"`
	Result       json.RawMessage `json:"result,omitempty"`
	Error        string          `json:"error,omitempty"`
	ValueOmitted bool            `json:"valueOmitted,omitempty"`
}

// unfinishedChildren must be read before the journal, so that a child that ends in between is not missing from both.
func (r *Remote) unfinishedChildren(ref client.JobRef) (jobs []client.Job, err error) {
	err = EachPage(func(after string, limit int) ([]client.Job, string, error) {
		ctx, cancel := r.Context(0)
		defer cancel()
		page, err := r.ListChildren(ctx, ref, after, limit)
		return page.Jobs, page.NextAfter, err
	}, func(job *client.Job) error {
		jobs = append(jobs, *job)
		return nil
	})
	return jobs, err
}

// journalAndChildren returns the journal of a job and its children: the unfinished ones, and then the others in the
// order of their pushes.
func (r *Remote) journalAndChildren(ref client.JobRef) (journal client.Journal, children []childRow, err error) {
	unfinished, err := r.unfinishedChildren(ref)
	if err == nil {
		journal, err = Request(r, r.Journal, ref)
	}
	if err != nil {
		return client.Journal{}, nil, err
	}
	var ended []*client.JournalEntry
	hasEnded := map[string]bool{}
	for i := range journal.Entries {
		if entry := &journal.Entries[i]; entry.Kind == client.EntryChild {
			ended, hasEnded[entry.ID] = append(ended, entry), true
		}
	}
	slices.SortFunc(ended, func(a, b *client.JournalEntry) int { return cmp.Compare(a.Number, b.Number) })
	for _, job := range unfinished {
		if !hasEnded[job.ID] {
			children = append(children, childRow{Queue: job.Queue, ID: job.ID, State: job.State, Error: job.Error})
		}
	}
	for _, e := range ended {
		children = append(children, childRow{e.Queue, e.ID, e.State, e.Value, e.Error, e.ValueOmitted})
	}
	return journal, children, nil
}
