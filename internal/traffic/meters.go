package traffic

import "sync/atomic"

// Meters count what happened since the process began. They are not state.
type Meters struct {
	PushRequests, PushMessages atomic.Uint64
	PopRequests, PopMessages   atomic.Uint64
	PopEmpty                   atomic.Uint64
	AckRequests, AckMessages   atomic.Uint64
	PopWildcard, PopTargeted   atomic.Uint64
	FillWaits, FillMicros      atomic.Uint64
}

// Counters count since the process began.
type Counters struct {
	PushRequests, PushMessages uint64
	PopRequests, PopMessages   uint64
	PopEmpty                   uint64
	AckRequests, AckMessages   uint64
	PopWildcard, PopTargeted   uint64 // pops of queues and labels, and of one partition
	FillWaits, FillMicros      uint64 // claims held for their batch to fill (R52), microseconds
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
