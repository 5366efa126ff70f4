package client

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"time"

	"queend/api/wire"
)

const (
	maxLogBytes  = 64 << 10 // the broker's limit for one attempt (J10)
	lineOverhead = 8        // what it counts for a line besides the text
	maxLineBytes = 8 << 10  // so that one line cannot use up the log

	logTimeout    = 5 * time.Second // of one request, for which the ack waits
	minLogTimeout = 100 * time.Millisecond
)

// Log adds a line of up to 8 KiB to the history of the job of a [Handler]. ctx is the handler's context, or derives
// from it; with any other it does nothing.
//
// Log neither waits nor fails the job. The lines are stored in order, and before the job's ack. An attempt has
// 64 KiB for them, and OnError learns of lost lines when the handler has ended.
func Log(ctx context.Context, line string) {
	if hand, ok := ctx.Value(inHandKey{}).(*inHand); ok {
		hand.addLine(line)
	}
}

// jobLog has the lines of a handler that are not sent yet. One request is open at a time, and the lines that are
// logged meanwhile go together in the next.
type jobLog struct {
	mu      sync.Mutex
	lines   []string
	bytes   int           // of all lines so far
	isOver  bool          // the handler has ended, or the broker takes no more
	loss    error         // the last reason why lines were not stored
	sending chan struct{} // is closed when no line is left; nil while none is
}

func (hand *inHand) addLine(line string) {
	l := &hand.log
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.isOver || l.bytes > maxLogBytes {
		return
	}
	line = strings.ToValidUTF8(line[:min(len(line), maxLineBytes)], "\ufffd")
	l.lines = append(l.lines, line)
	l.bytes += len(line) + lineOverhead
	if l.sending == nil {
		l.sending = make(chan struct{})
		go hand.sendLog()
	}
}

func (hand *inHand) sendLog() {
	for lines := hand.log.take(); len(lines) > 0; lines = hand.log.take() {
		if err := hand.sendLines(lines); err != nil {
			hand.log.noteLoss(err)
		}
	}
}

var errLogFull = errors.New("the broker has no room for them")

// sendLines does not repeat its request after a lost response, which could store the lines twice.
func (hand *inHand) sendLines(lines []string) error {
	// Not the context of the handler, which may want to say why it stops.
	ctx, cancel := context.WithTimeout(context.Background(), hand.run.lease.patienceForLog())
	defer cancel()
	body := map[string]any{"leaseId": hand.message.LeaseID, "lines": lines}
	out, err := callJob[wire.LogStored](ctx, hand.run.client, hand.ref(), false, "log", body)
	if out.Cancelled {
		hand.cancel()
	}
	switch {
	case errors.Is(err, ErrLeaseLost): // the job has ended, or the renewal reports this
		hand.log.end()
		return nil
	case err == nil && out.Stored < len(lines):
		hand.log.end()
		return errLogFull
	}
	return err
}

// patienceForLog leaves time for the ack before the lease reaches maxRunSeconds.
func (l *heldLease) patienceForLog() time.Duration {
	if l.limit.IsZero() {
		return logTimeout
	}
	return min(max(time.Until(l.limit), minLogTimeout), logTimeout)
}

// take returns the lines for the next request. If there are none, the caller has finished sending.
func (l *jobLog) take() []string {
	l.mu.Lock()
	defer l.mu.Unlock()
	lines := l.lines
	l.lines = nil
	if len(lines) == 0 {
		close(l.sending)
		l.sending = nil
	}
	return lines
}

func (l *jobLog) end() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.lines, l.isOver = nil, true
}

func (l *jobLog) noteLoss(err error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.loss = fmt.Errorf("lines of its log are left out: %w", err)
}

// finish refuses further lines and waits for the others. Its error says why some were not stored.
func (l *jobLog) finish() error {
	l.mu.Lock()
	l.isOver = true
	l.mu.Unlock()
	l.flush()
	return l.loss // which no sender is left to change
}

// flush waits until the lines so far are sent.
func (l *jobLog) flush() {
	l.mu.Lock()
	sending := l.sending
	l.mu.Unlock()
	if sending != nil {
		<-sending
	}
}
