package broker

import "sync/atomic"

// meters count what happened since the process began. They are not state.
type meters struct {
	pushRequests, pushMessages atomic.Uint64
	popRequests, popMessages   atomic.Uint64
	popEmpty                   atomic.Uint64
	ackRequests, ackMessages   atomic.Uint64
	popWildcard, popTargeted   atomic.Uint64
	fillWaits, fillMicros      atomic.Uint64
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

func (m *meters) counters() Counters {
	return Counters{
		PushRequests: m.pushRequests.Load(), PushMessages: m.pushMessages.Load(),
		PopRequests: m.popRequests.Load(), PopMessages: m.popMessages.Load(), PopEmpty: m.popEmpty.Load(),
		AckRequests: m.ackRequests.Load(), AckMessages: m.ackMessages.Load(),
		PopWildcard: m.popWildcard.Load(), PopTargeted: m.popTargeted.Load(),
		FillWaits: m.fillWaits.Load(), FillMicros: m.fillMicros.Load(),
	}
}
