package state

import (
	"queend"
	"queend/internal/disk/codec"
)

// Nack is what a cursor keeps of the last request that ended a lease by a nack, so that a repetition
// gets the same results (R34). It is never modified.
type Nack struct {
	Lease   queend.ID   `dump:"lease"`
	Items   uint64      `dump:"items"` // a hash of the request's items under that lease
	Results []ResultRun `dump:"results"`
}

// ResultRun is the result of consecutive items. Package consume defines the kinds.
type ResultRun struct {
	Kind  byte   `dump:"kind"`
	Count uint64 `dump:"count"`
}

func (n *Nack) encode(e *codec.Encoder) {
	e.ID(n.Lease)
	e.Fixed64(n.Items)
	e.Uint(uint64(len(n.Results)))
	for _, run := range n.Results {
		e.Byte(run.Kind)
		e.Uint(run.Count)
	}
}

func decodeNack(d *codec.Decoder) *Nack {
	n := &Nack{Lease: d.ID(), Items: d.Fixed64()}
	for range d.Count(2) {
		n.Results = append(n.Results, ResultRun{Kind: d.Byte(), Count: d.Uint()})
	}
	return n
}
