package main

import (
	"context"
	"fmt"
	"time"
)

// system is a server under measurement: the broker, the floor or a peer. Each value is one
// server with its own directory.
type system interface {
	// promise describes the system's settings and what its acknowledgement of a write or an ack
	// guarantees.
	promise() string
	// server is the process that does the work.
	server() *process
	// open creates the queues or streams for a row, once the server is running.
	open(ctx context.Context, partitions int) error
	// producer connects a producer of batches of the given size.
	producer(ctx context.Context, batch int) (producer, error)
	// consumer connects the n-th consumer of a row.
	consumer(ctx context.Context, n int, how consumption) (consumer, error)
	// ordered reports whether consumers receive each partition in order.
	ordered() bool
	// audit reads back all stored messages, each partition in order.
	audit(ctx context.Context, partitions int, message func(payload []byte) error) error
	// close releases everything except producers and consumers.
	close()
}

// producer is one connection that stores messages.
type producer interface {
	// push returns when all items are acknowledged. The items are either for one partition,
	// with increasing seq, or each for a different one. at is when they were due.
	push(items []slot, at int64) error
	close()
}

// consumer is one connection that takes messages and acknowledges them.
type consumer interface {
	// take waits for messages up to the configured time, passes them to in and acknowledges
	// them. Receiving none is not an error.
	take(in *intake) error
	// close also interrupts a take that is waiting in another goroutine.
	close()
}

// consumption describes how the consumers of a row take messages.
type consumption struct {
	partitions int  // all partitions of the row
	consumers  int  // number of consumers in the row
	batch      int  // messages per take
	takeFrom   int  // partitions per take, if the system can mix them
	pinned     bool // the n-th consumer takes from partition n only
	wait       time.Duration
}

// own returns the partitions of the n-th consumer (first, first+step, ...), for systems whose
// consumers cannot share one.
func (c consumption) own(n int) (first, step int) {
	if c.pinned {
		return n, c.partitions
	}
	return n, c.consumers
}

// intake checks the messages that one consumer receives and records their latencies.
type intake struct {
	checker *checker
	clock   *clock
	ends    *latencies // from the time a message was due until it arrived; may be nil
	takes   *latencies // of the requests that returned messages; may be nil
	now     int64
	lastAt  int64 // when the messages counted in run were due
	run     int64 // consecutive messages with the same due time, not yet recorded
}

// arrived records the arrival of a response with messages, whose request was sent at began.
func (in *intake) arrived(began int64) {
	in.now = in.clock.now()
	if in.takes != nil {
		in.takes.add(time.Duration(in.now-began), 1)
	}
}

// message checks one payload of the latest response.
func (in *intake) message(payload []byte) error {
	s, at, err := readPayload(payload)
	if err != nil {
		return err
	}
	if in.ends != nil {
		if at != in.lastAt {
			in.flush()
		}
		in.lastAt = at
		in.run++
	}
	return in.checker.take(s)
}

// flush records the latencies that message has accumulated.
func (in *intake) flush() {
	if in.run > 0 {
		in.ends.add(time.Duration(in.now-in.lastAt), in.run)
		in.run = 0
	}
}

// clock counts nanoseconds from the start of a run.
type clock struct{ zero time.Time }

func (c *clock) now() int64 { return int64(time.Since(c.zero)) }

// laneName is the name of a partition in every system.
func partitionName(partition int) string { return fmt.Sprintf("p%0*d", partitionDigits, partition) }

// missingError says that a system cannot be measured here, and why.
type missingError struct{ why string }

func (e *missingError) Error() string { return e.why }
