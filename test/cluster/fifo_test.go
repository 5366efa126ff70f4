package cluster

import (
	"context"
	"fmt"
	"math/rand/v2"
	"strconv"
	"sync"
	"sync/atomic"

	"queend/test/harness"
)

const fifoQueue = "ledger.fifo"

// fifoLedger sends numbered messages to a FIFO queue of the SQS API, deletes them out of order, and records what the
// cluster says about each.
type fifoLedger struct {
	mu         sync.Mutex
	messages   []fifoMessage
	deleted    map[string]int // the ids whose deletes have succeeded, numbered from 1
	outOfOrder int            // those of them that left an earlier message of the group

	// After a step of a clock, a repetition may fall outside the window for duplicates.
	clockWasSet atomic.Bool
}

type fifoMessage struct {
	id           string // from any response
	mayBeDeleted bool
}

func callSQS(ctx context.Context, url, action string, request map[string]any, answer any) error {
	request["QueueUrl"] = url + "/000000000000/" + fifoQueue
	return call(ctx, "POST", url, request, answer,
		"X-Amz-Target", "AmazonSQS."+action, "Content-Type", "application/x-amz-json-1.0")
}

func (l *fifoLedger) create(ctx context.Context, url string) error {
	l.deleted = map[string]int{}
	attributes := map[string]string{"FifoQueue": "true", "VisibilityTimeout": "1"}
	return callSQS(ctx, url, "CreateQueue", map[string]any{"QueueName": fifoQueue, "Attributes": attributes}, new(any))
}

func (l *fifoLedger) newMessage() (n int) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.messages = append(l.messages, fifoMessage{})
	return len(l.messages) - 1
}

// identify records the id that a response gives a message. The caller holds the lock.
func (l *fifoLedger) identify(n int, id string) error {
	m := &l.messages[n]
	if m.id != "" && m.id != id && !l.clockWasSet.Load() {
		return fmt.Errorf("duplicate: SQS message %d has the ids %s and %s", n, m.id, id)
	}
	m.id = id
	return nil
}

// send sends a message once, to any group, so that a repetition must be found across groups.
func (l *fifoLedger) send(ctx context.Context, url string, n int) error {
	var answer struct{ MessageID string }
	request := map[string]any{"MessageBody": strconv.Itoa(n), "MessageDeduplicationId": strconv.Itoa(n), "MessageGroupId": strconv.Itoa(rand.IntN(3))}
	if err := callSQS(ctx, url, "SendMessage", request, &answer); err != nil {
		return err
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.identify(n, answer.MessageID)
}

type fifoReceived struct {
	MessageID, ReceiptHandle string
	Number                   int `json:"Body,string"`
	Attributes               struct{ MessageGroupID string }
}

// work receives messages and deletes them. Unless it is to delete all, it makes some visible again instead.
func (l *fifoLedger) work(ctx context.Context, url string, all bool) error {
	batch, err := l.receive(ctx, url)
	if err != nil || len(batch) == 0 {
		return err
	}
	var deleted, kept []fifoReceived
	left, outOfOrder := map[string]bool{}, map[string]bool{}
	for _, m := range batch {
		if group := m.Attributes.MessageGroupID; all || rand.IntN(4) > 0 {
			deleted, outOfOrder[m.MessageID] = append(deleted, m), left[group]
		} else {
			kept, left[group] = append(kept, m), true
		}
	}
	l.mu.Lock()
	for _, m := range deleted {
		l.messages[m.Number].mayBeDeleted = true
	}
	l.mu.Unlock()
	succeeded, err := settleBatch(ctx, url, "DeleteMessageBatch", deleted)
	l.mu.Lock()
	for _, id := range succeeded {
		if l.deleted[id] == 0 {
			l.deleted[id] = len(l.deleted) + 1
		}
		if outOfOrder[id] {
			l.outOfOrder++
		}
	}
	l.mu.Unlock()
	if err == nil {
		_, err = settleBatch(ctx, url, "ChangeMessageVisibilityBatch", kept)
	}
	return err
}

func (l *fifoLedger) deletedOutOfOrder() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.outOfOrder > 0
}

// receive checks that it gets no message that was deleted before it began.
func (l *fifoLedger) receive(ctx context.Context, url string) ([]fifoReceived, error) {
	l.mu.Lock()
	before := len(l.deleted)
	l.mu.Unlock()
	var answer struct{ Messages []fifoReceived }
	request := map[string]any{"MaxNumberOfMessages": 10, "MessageSystemAttributeNames": []string{"MessageGroupId"}}
	if err := callSQS(ctx, url, "ReceiveMessage", request, &answer); err != nil {
		return nil, err
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, m := range answer.Messages {
		if at := l.deleted[m.MessageID]; at > 0 && at <= before {
			return nil, fmt.Errorf("lost delete: SQS message %d was delivered again", m.Number)
		}
		if err := l.identify(m.Number, m.MessageID); err != nil {
			return nil, err
		}
	}
	return answer.Messages, nil
}

// settleBatch deletes messages or ends their timeouts, and returns the ids of those for which it has succeeded.
// The others have expired handles.
func settleBatch(ctx context.Context, url, action string, messages []fifoReceived) (succeeded []string, err error) {
	if len(messages) == 0 {
		return nil, nil
	}
	var entries []any
	for _, i := range rand.Perm(len(messages)) {
		entries = append(entries, map[string]any{"Id": messages[i].MessageID, "ReceiptHandle": messages[i].ReceiptHandle})
	}
	var answer struct{ Successful []struct{ ID string } }
	err = callSQS(ctx, url, action, map[string]any{"Entries": entries}, &answer)
	for _, entry := range answer.Successful {
		succeeded = append(succeeded, entry.ID)
	}
	return succeeded, err
}

// audit empties the queue through one member, when the clients have ended. Some client must by then have tried to
// delete each message that the cluster has acknowledged or delivered.
func (l *fifoLedger) audit(ctx context.Context, url string) (err error) {
	emptied := eventually(patience, func() bool {
		var answer struct {
			Attributes struct{ ApproximateNumberOfMessages, ApproximateNumberOfMessagesNotVisible string }
		}
		for before := -1; err == nil && before < len(l.deleted); {
			before = len(l.deleted)
			err = l.work(ctx, url, true)
		}
		if err == nil {
			err = callSQS(ctx, url, "GetQueueAttributes", map[string]any{"AttributeNames": []string{"All"}}, &answer)
		}
		return err != nil || answer.Attributes.ApproximateNumberOfMessages+answer.Attributes.ApproximateNumberOfMessagesNotVisible == "00"
	})
	if !emptied {
		return fmt.Errorf("waiting for %s to become empty: %w", fifoQueue, harness.ErrTimeout)
	}
	for n, m := range l.messages {
		if err == nil && m.id != "" && !m.mayBeDeleted {
			err = fmt.Errorf("lost write: SQS message %d is gone, but nobody has deleted it", n)
		}
	}
	return err
}
