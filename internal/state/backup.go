package state

import "slices"

// The continuous backup keeps its state in hidden rows, so that it needs no data format of its own.
var (
	// TimelineRow names the timeline to which the log is shipped.
	TimelineRow = Key{Tenant: DefaultTenant, Space: "\x00backup", Name: "timeline"}
	// AncestorsRow names the earlier timelines whose objects the broker has adopted (OS31).
	AncestorsRow = Key{Tenant: DefaultTenant, Space: "\x00backup", Name: "ancestors"}
	// HoldRow exists from a restore until an operator ends the hold.
	HoldRow = Key{Tenant: DefaultTenant, Space: "\x00backup", Name: "hold"}
)

// Held reports whether retention and timers wait for an operator, as they do after a restore (OS15).
func (s *State) Held() bool {
	if s.Rows.Len() == 0 {
		return false
	}
	_, held := s.Rows.Get(HoldRow)
	return held
}

// SetHiddenRow adds the event for a row of the broker that never expires.
func (s *State) SetHiddenRow(rec *Record, key Key, value string) {
	rec.Add(&RowSet{Row{Key: key, Version: s.ReserveVersion(rec), Expires: Never, Updated: rec.Timestamp, Value: value}})
}

// WithoutLocal returns a record without the events that describe the disk of one node (OS9).
// If there is nothing to remove, the result is raw itself.
func WithoutLocal(raw []byte) (rec []byte, err error) {
	rec, start := raw, timestampBytes
	_, err = decodeRecord(raw, func(kind byte, _ Event, end int) {
		switch copied := len(rec) < len(raw); kind {
		case kindFileNew, kindFileRuns, kindFileGone, kindIDsGone, kindSpoolDrained:
			if !copied {
				rec = slices.Clone(raw[:start])
			}
		default:
			if copied {
				rec = append(rec, raw[start:end]...)
			}
		}
		start = end
	})
	return rec, err
}
