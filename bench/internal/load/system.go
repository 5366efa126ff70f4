// Package load generates load for any [System] and measures the response. A [Fixture] wraps one
// running system; its feeders push numbered messages and its consumers take them. Every payload
// carries its partition and sequence number, so each measurement also checks that no message
// was lost, duplicated, reordered or changed.
package load

import (
	"context"
	"fmt"
	"time"

	"queend/bench/internal/process"
)

// System is a server under measurement: the broker, the floor or a peer. Each value is one
// server with its own directory.
type System interface {
	// Promise describes the system's settings and what its acknowledgement of a write or an ack
	// guarantees.
	Promise() string
	// Server is the process that does the work.
	Server() *process.Process
	// Open creates the queues or streams for a row, once the server is running.
	Open(ctx context.Context, partitions int) error
	// Producer connects a producer of batches of the given size.
	Producer(ctx context.Context, batch int) (Producer, error)
	// Consumer connects the n-th consumer of a row.
	Consumer(ctx context.Context, n int, how Consumption) (Consumer, error)
	// Ordered reports whether consumers receive each partition in order.
	Ordered() bool
	// Audit reads back all stored messages, each partition in order.
	Audit(ctx context.Context, partitions int, message func(payload []byte) error) error
	// Close releases everything except producers and consumers.
	Close()
}

// Replicated is a System whose server is a cluster.
type Replicated interface {
	System
	// Leader returns the member that leads the writes of Probe.
	Leader(ctx context.Context) (*process.Process, error)
	// Probe makes one attempt to store a message through a member.
	Probe(ctx context.Context, through *process.Process) error
}

// Producer is one connection that stores messages.
type Producer interface {
	// Push returns when all items are acknowledged. The items are either for one partition,
	// with increasing seq, or each for a different one; only queend also gets orders, which
	// mix the two. at is when they were due.
	Push(items []Slot, at int64) error
	Close()
}

// Consumer is one connection that takes messages and acknowledges them.
type Consumer interface {
	// Take waits for messages up to the configured time, passes them to in and acknowledges
	// them. Receiving none is not an error.
	Take(in *Intake) error
	// Close also interrupts a take that is waiting in another goroutine.
	Close()
}

// Consumption describes how the consumers of a row take messages.
type Consumption struct {
	Partitions int // all partitions of the row
	Consumers  int
	Batch      int // messages per take
	TakeFrom   int // partitions per take, if the system can mix them
	Wait       time.Duration
}

// Own returns the partitions of the n-th consumer (first, first+step, ...), for systems whose
// consumers cannot share one.
func (c Consumption) Own(n int) (first, step int) {
	return n, c.Consumers
}

// Intake checks the messages that one consumer receives and records their latencies.
type Intake struct {
	pool    *ConsumerPool
	checker *checker
	reader  PayloadReader
	Clock   *clock
	ends    *latencies // from the time a message was due until it arrived; may be nil
	takes   *latencies // of the requests that returned messages; may be nil
	now     int64
	lastAt  int64 // when the messages counted in run were due
	run     int64 // consecutive messages with the same due time, not yet recorded
}

// Arrived records the arrival of a response with messages, whose request was sent at began.
func (in *Intake) Arrived(began int64) {
	in.now = in.Clock.Now()
	if in.takes != nil {
		in.takes.Add(time.Duration(in.now-began), 1)
	}
}

// Message checks one payload of the latest response.
func (in *Intake) Message(payload []byte) error {
	s, at, err := in.reader.Read(payload)
	if err != nil {
		return err
	}
	if in.ends != nil {
		if at != in.lastAt {
			in.Flush()
		}
		in.lastAt = at
		in.run++
	}
	return in.checker.Take(s)
}

// Flush records the latencies that message has accumulated.
func (in *Intake) Flush() {
	if in.run > 0 {
		in.ends.Add(time.Duration(in.now-in.lastAt), in.run)
		in.run = 0
	}
}

// clock counts nanoseconds from the start of a run.
type clock struct{ zero time.Time }

func (c *clock) Now() int64 { return int64(time.Since(c.zero)) }

// laneName is the name of a partition in every system.
func PartitionName(partition int) string { return fmt.Sprintf("p%0*d", PartitionDigits, partition) }

// MissingError says that a system cannot be measured here, and why.
type MissingError struct{ Why string }

func (e *MissingError) Error() string { return e.Why }
