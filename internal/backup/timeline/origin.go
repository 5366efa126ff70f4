package timeline

import (
	"maps"
	"slices"

	"queend"
)

// Origin says where a timeline has left an earlier one (OS35). It is zero for a first timeline, and for one that a
// version without origins has begun.
type Origin struct {
	Parent queend.ID  `json:"parent"`
	LSN    queend.LSN `json:"lsn"`            // the last record that both have; 0 if that is unknown
	Time   int64      `json:"time,omitempty"` // its wall time in microseconds; 0 if the parent is known to have others
	// Restored means that the state was made from the parent's backup, and that the log goes on with the next record.
	// The parent's bases then serve until the timeline has its own.
	Restored bool `json:"restored,omitempty"`
	// Replaces names the timelines that this one succeeds, each with the key of its last log object at that time. A
	// listing therefore tells whether one has gone on, even if none of its objects can be read.
	Replaces map[string]queend.LSN `json:"replaces,omitempty"`
}

// maxReplaced keeps an Origin well within ownerBytes. Older timelines are still named by their own successors.
const maxReplaced = 256

// Replace adds a timeline to Replaces, and drops the oldest if there are too many.
func (o *Origin) Replace(id queend.ID, lastKey queend.LSN) {
	if o.Replaces == nil {
		o.Replaces = map[string]queend.LSN{}
	}
	o.Replaces[id.String()] = lastKey
	if len(o.Replaces) > maxReplaced {
		delete(o.Replaces, slices.Min(slices.Collect(maps.Keys(o.Replaces))))
	}
}
