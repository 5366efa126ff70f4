package engine

import (
	"context"
	"sync/atomic"

	"queend"
	"queend/log"
)

// StandingLog is the ReplicatedLog of a replica that is being made from other data. It has no files, and stays at
// the LSN that Applied has given it.
type StandingLog struct{ last atomic.Uint64 }

func (l *StandingLog) Applied(lsn queend.LSN) { l.last.Store(uint64(lsn)) }
func (l *StandingLog) Last() queend.LSN       { return queend.LSN(l.last.Load()) }
func (l *StandingLog) Durable() queend.LSN    { return l.Last() }

func (*StandingLog) Append([]byte) queend.LSN {
	panic("broker: a replica that is being made has logged a record")
}

func (*StandingLog) Wait(context.Context, queend.LSN) error                       { return nil }
func (*StandingLog) Confirm(context.Context, queend.LSN) error                    { return nil }
func (*StandingLog) Read(_, _ queend.LSN, _ func(queend.LSN, []byte) error) error { return nil }
func (*StandingLog) BeginCommitBatch()                                            {}
func (*StandingLog) EndTurn() error                                               { return nil }
func (*StandingLog) Roll()                                                        {}
func (*StandingLog) DropThrough(queend.LSN) error                                 { return nil }
func (*StandingLog) Err() error                                                   { return nil }
func (*StandingLog) Stats() log.Stats                                             { return log.Stats{} }
func (*StandingLog) Writer() log.Writer                                           { return log.WriterTidwall }
func (*StandingLog) Close() error                                                 { return nil }
