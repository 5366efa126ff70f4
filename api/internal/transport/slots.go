package transport

import "sync/atomic"

// Slots bounds the connections of a server, so that they leave file descriptors for files. Those
// of clients, of event loops and between the members of a cluster all count against one limit.
type Slots struct {
	Limit int64
	open  atomic.Int64
}

// Take reserves a slot. It returns false if all are taken.
func (s *Slots) Take() bool {
	if s.open.Add(1) > s.Limit {
		s.Free()
		return false
	}
	return true
}

// Free returns a slot.
func (s *Slots) Free() { s.open.Add(-1) }
