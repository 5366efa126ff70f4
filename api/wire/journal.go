package wire

import "encoding/json"

// EntryKind is what a JournalEntry records.
type EntryKind string

// The kinds of entries (WF2).
const (
	EntryStep     EntryKind = "step"
	EntrySleep    EntryKind = "sleep"
	EntryWait     EntryKind = "wait"
	EntryReceived EntryKind = "received"
	EntryChildren EntryKind = "children"
	EntryEvent    EntryKind = "event"
	EntryChild    EntryKind = "child"
)

// JournalEntry is one fact about a run. Its kind says which fields it has.
type JournalEntry struct {
	Index int64     `json:"index"`
	Kind  EntryKind `json:"kind"`
	At    Instant   `json:"at"`
	Name  string    `json:"name,omitempty"`
	Event string    `json:"event,omitempty"` // the name of the awaited event
	Until Instant   `json:"until,omitempty"`

	Number int64 `json:"number,omitempty"` // of an event, a child, or the first of some children
	Count  int64 `json:"count,omitempty"`

	Queue string   `json:"queue,omitempty"`
	ID    string   `json:"id,omitempty"` // of a child or an event
	State JobState `json:"state,omitempty"`

	Value        json.RawMessage `json:"value,omitempty"`
	Error        string          `json:"error,omitempty"`
	ValueOmitted bool            `json:"valueOmitted,omitempty"` // a child's value or error is erased or past the limit
}

// Journal is a page of the entries of a run. That of a job without a journal is empty.
type Journal struct {
	Entries []JournalEntry `json:"entries"`
	Earlier string         `json:"earlier,omitempty"` // leads to the entries before these

	Now           Instant `json:"now"`
	Length        int64   `json:"length"`
	Written       int64   `json:"written"` // the last sequence number of a worker
	Generation    int64   `json:"generation"`
	Events        int64   `json:"events"`
	ChildrenEnded int64   `json:"childrenEnded"`

	Parent JobName `json:"parent,omitzero"` // for as long as it waits for this job
}

// JobName is where the routes of jobs find one.
type JobName struct {
	Queue     string `json:"queue"`
	Partition string `json:"partition"`
	ID        string `json:"id"`
}

// Suspended is the response to a suspension or a restart.
type Suspended struct {
	State JobState `json:"state"` // suspended or cancelled
}

// EventStored is the response to an event.
type EventStored struct {
	Number int64 `json:"number"`
}

// Children is a page of the children of a run that have not been reported to it.
type Children struct {
	Jobs []Job   `json:"jobs"`
	Next *string `json:"next"` // null at the end
}
