package traffic

import "sync/atomic"

// Meters are atomic totals since the process started.
type Meters struct {
	PushRequests, PushMessages atomic.Uint64
	PopRequests, PopMessages   atomic.Uint64
	PopEmpty                   atomic.Uint64
	AckRequests, AckMessages   atomic.Uint64
	PopWildcard, PopTargeted   atomic.Uint64
	FillWaits, FillMicros      atomic.Uint64
}

// Counters is a snapshot of Meters.
type Counters struct {
	PushRequests, PushMessages uint64
	PopRequests, PopMessages   uint64
	PopEmpty                   uint64
	AckRequests, AckMessages   uint64
	PopWildcard, PopTargeted   uint64 // pops without and with a partition
	FillWaits, FillMicros      uint64 // waits for a batch to fill (R52), and their duration
}

func (m *Meters) Counters() Counters {
	return Counters{
		PushRequests: m.PushRequests.Load(), PushMessages: m.PushMessages.Load(),
		PopRequests: m.PopRequests.Load(), PopMessages: m.PopMessages.Load(), PopEmpty: m.PopEmpty.Load(),
		AckRequests: m.AckRequests.Load(), AckMessages: m.AckMessages.Load(),
		PopWildcard: m.PopWildcard.Load(), PopTargeted: m.PopTargeted.Load(),
		FillWaits: m.FillWaits.Load(), FillMicros: m.FillMicros.Load(),
	}
}
