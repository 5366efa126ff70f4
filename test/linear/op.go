package linear

import (
	"fmt"
	"strings"
)

// kind is the type of an operation.
type kind uint8

const (
	_ kind = iota
	opPush
	opPop
	opAck
	opExtend
	opRelease
	opTxn
	opRead        // the whole log of one partition
	opDeadLetters // all dead letters
)

var kindNames = [...]string{"?", "push", "pop", "ack", "extend", "release", "txn", "read", "letters"}

// signal is the status of an ack item. For the same offset, the higher one wins.
type signal uint8

const (
	_ signal = iota
	completed
	retry
	failed
	dlq
)

var signalNames = [...]string{"?", "completed", "retry", "failed", "dlq"}

// msgRef identifies a message by its partition and the number in its transaction id.
type msgRef struct{ part, msg int }

// ackOne is one item of an ack call or of a transaction. lease 0 is none.
type ackOne struct {
	msgRef
	signal signal
	lease  int32
}

// ackResult is the result of one ack item. text is the reason for a rejection, in one word.
type ackResult struct {
	ok, released, dlq, dropped, noop bool
	text                             string
}

// pushResult is the result of one pushed item.
type pushResult struct {
	duplicate bool
	offset    int32
}

// run is the messages that a pop got from one partition.
type run struct {
	part    int
	first   int32
	msgs    string // two bytes each, see cell
	attempt int32
}

// op is one call of a client and its result. Times are microseconds since the start of the
// test. The model only reads it.
type op struct {
	kind   kind
	client int
	call   int64
	ret    int64 // for a lost call: the latest time at which it can have taken effect
	lost   bool  // no response arrived
	ended  int64 // when the client got the response or gave up
	late   bool  // a leader took over afterwards, which may have prolonged the lease (CL15)

	group int
	part  int // of a push, a pinned pop and a read; -1: a pop of the queue
	msgs  []int
	items []ackOne // of an ack or a transaction

	batch, partitions int
	auto              bool
	seconds           int64 // of the lease or the extension
	patient           bool  // a long poll
	hungUp            bool  // the client disconnected, so its claim may be undone
	closed            bool  // the response closed the connection, as a member does that is stopping
	lease             int32 // of an extend or a release
	pushes            []msgRef
	required          []int32

	// The response.
	pushed  []pushResult
	runs    []run
	got     int32 // lease id of the pop
	said    []ackResult
	count   int // cursors renewed or released
	ok      bool
	reason  string
	log     string
	sum     uint64 // of the dead letters
	letters []letter
}

// letter is a dead letter.
type letter struct {
	part, group int
	offset      int32
}

func (o *op) String() string {
	var b strings.Builder
	fmt.Fprintf(&b, "%d: %s", o.client, kindNames[o.kind])
	switch o.kind {
	case opPush:
		fmt.Fprintf(&b, " p%d %v", o.part, o.msgs)
	case opPop:
		fmt.Fprintf(&b, " g%d p%d batch=%d partitions=%d auto=%t lease=%ds patient=%t", o.group, o.part, o.batch, o.partitions, o.auto, o.seconds, o.patient)
	case opAck, opTxn:
		fmt.Fprintf(&b, " g%d", o.group)
		for _, it := range o.items {
			fmt.Fprintf(&b, " p%d:%d=%s/L%d", it.part, it.msg, signalNames[it.signal], it.lease)
		}
		for _, m := range o.pushes {
			fmt.Fprintf(&b, " +p%d:%d", m.part, m.msg)
		}
		if len(o.required) > 0 {
			fmt.Fprintf(&b, " required=%v", o.required)
		}
	case opExtend, opRelease:
		fmt.Fprintf(&b, " L%d %ds", o.lease, o.seconds)
	case opRead:
		fmt.Fprintf(&b, " p%d", o.part)
	}
	return b.String() + " -> " + o.answer()
}

// answer formats the response.
func (o *op) answer() string {
	if o.lost {
		if o.hungUp {
			return "hung up"
		}
		return "lost"
	}
	switch o.kind {
	case opPush:
		return fmt.Sprintf("%+v", o.pushed)
	case opPop:
		if len(o.runs) == 0 {
			return "empty"
		}
		text := fmt.Sprintf("L%d", o.got)
		for _, r := range o.runs {
			text += fmt.Sprintf(" p%d@%d%v#%d", r.part, r.first, numbers(r.msgs), r.attempt)
		}
		return text
	case opAck:
		return fmt.Sprintf("%+v", o.said)
	case opTxn:
		return fmt.Sprintf("%t %s", o.ok, o.reason)
	case opRead:
		return fmt.Sprint(numbers(o.log))
	case opDeadLetters:
		return fmt.Sprintf("%016x", o.sum)
	}
	return fmt.Sprint(o.count)
}
