//go:build linux

package crash

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"queend/internal/engine"
	"queend/internal/queue/admin"
	"queend/internal/queue/consume"
	"queend/internal/queue/deadletter"
	"queend/internal/queue/produce"
	"queend/internal/state"
	"queend/test/fusedisk"
	"queend/test/shortcut"
)

// Messages of receiptsQueue are completed one by one, and move to redrivenQueue after maxReceives deliveries.
const (
	receiptsQueue = "receipts"
	redrivenQueue = "redriven"
	maxReceives   = 3
)

// receiptState is what an image holds of these queues. Each message is a letter, which is also its send key.
type receiptState struct {
	tag      string // an annotation
	keys     string // that make a send a duplicate
	ready    string // the messages, each with its receive count
	hidden   int64  // messages with a timeout that outlasts the test
	redriven string // the messages, and the count of the move task
}

// receiptScript has every call of TestPowerCutWhileMessagesHaveReceipts, with the state that it leaves. N is a
// timeout in seconds.
var receiptScript = []struct {
	op, name string
	n        int64
	leaves   receiptState
}{
	{"edit", "first", 0, receiptState{"first", "", "", 0, ""}},
	{"send", "abcde", 0, receiptState{"first", "abcde", "a0 b0 c0 d0 e0", 0, ""}},
	{"receive", "", 30, receiptState{"first", "abcde", "a1 b1 c1 d1 e1", 0, ""}},
	{"complete", "b", 0, receiptState{"first", "abcde", "a1 c1 d1 e1", 0, ""}},
	{op: "checkpoint"},
	{"complete", "e", 0, receiptState{"first", "abcde", "a1 c1 d1", 0, ""}},
	{"retime", "c", distant, receiptState{"first", "abcde", "", 3, ""}},
	{"edit", "second", 0, receiptState{"second", "abcde", "", 3, ""}},
	{op: "checkpoint"},
	{"complete", "c", 0, receiptState{"second", "abcde", "a1 d1", 0, ""}},
	{"send", "bf", 0, receiptState{"second", "abcdef", "a1 d1 f0", 0, ""}},
	{"retime", "ad", 0, receiptState{"second", "abcdef", "a1 d1 f0", 0, ""}},
	{"receive", "", 0, receiptState{"second", "abcdef", "a2 d2 f1", 0, ""}},
	{"receive", "", 30, receiptState{"second", "abcdef", "a3 d3 f2", 0, ""}},
	{"complete", "fa", 0, receiptState{"second", "abcdef", "d3", 0, ""}},
	{"retime", "d", 0, receiptState{"second", "abcdef", "d3", 0, ""}},
	{"receive", "", 30, receiptState{"second", "abcdef", "", 0, "d"}},
	{"forget-keys", "", 0, receiptState{"second", "", "", 0, "d"}},
	{"edit", "", 0, receiptState{"", "", "", 0, "d"}},
	{op: "checkpoint"},
	{"start-move", "", 0, receiptState{"", "", "", 0, "d, 0 moved"}},
	{"maintain", "", 0, receiptState{"", "", "new0", 0, ", 1 moved"}},
	{"import", "", 0, receiptState{"", "", "new0 y0", 0, ", 1 moved"}},
}

func TestPowerCutWhileMessagesHaveReceipts(t *testing.T) {
	m := newMount(t, fusedisk.ChangesOnly)
	for i, mode := range modes {
		t.Run(mode.name, func(t *testing.T) { cutEverywhere(t, m, mode.sync, writerOf(i+1), useReceipts) })
	}
}

func useReceipts(s *session) {
	s.do(call{Op: "drain"})
	s.do(call{Op: "configure", Queue: redrivenQueue})
	for i, step := range receiptScript {
		if step.op == "checkpoint" {
			s.checkpoint()
		} else {
			s.do(call{Op: "receipts", N: int64(i)})
		}
	}
	s.do(call{Op: "close"})
}

// receiptStep carries out a step of receiptScript.
func (r *rig) receiptStep(ctx context.Context, i int64) (err error) {
	switch step := receiptScript[i]; step.op {
	case "edit":
		annotations := map[string]string{}
		if step.name != "" {
			annotations["tag"] = step.name
		}
		return r.b.Admin.EditQueue(ctx, state.DefaultTenant, receiptsQueue, func(*admin.QueueSetup) (admin.QueueEdit, error) {
			return admin.QueueEdit{Annotations: annotations}, nil
		})
	case "send":
		return r.send(ctx, "p", step.name)
	case "receive":
		r.received, err = r.receive(ctx, receiptsQueue, "p", step.n, consume.Receive{MaxReceives: maxReceives, RedriveTo: redrivenQueue})
		return err
	case "start-move":
		_, err = r.b.Redrives.Start(ctx, state.DefaultTenant, redrivenQueue,
			deadletter.RedriveTask{Destination: receiptsQueue})
		return err
	case "maintain":
		return r.b.Maintain()
	case "import":
		return r.importMessages(ctx)
	case "forget-keys":
		return r.b.Producer.ForgetKeys(ctx, state.DefaultTenant, receiptsQueue)
	default:
		return r.settle(ctx, step.name, consume.ReceiptChange{Complete: step.op == "complete", Seconds: step.n})
	}
}

// importMessages imports three messages, of which a receive may only ever get the second.
func (r *rig) importMessages(ctx context.Context) error {
	items := pushItems([]item{{receiptsQueue, "p", "x"}, {receiptsQueue, "p", "y"}, {receiptsQueue, "p", "z"}})
	messages := []admin.ImportMessage{
		{PushItem: items[0], Done: []string{state.QueueMode}},
		{PushItem: items[1]},
		{PushItem: items[2], OnlyGroup: "other"},
	}
	_, _, err := r.b.Admin.ImportMessages(ctx, admin.MessageImport{Tenant: state.DefaultTenant, Messages: messages})
	return err
}

func (r *rig) send(ctx context.Context, part, letters string) error {
	req := &produce.SendRequest{Tenant: state.DefaultTenant, Queue: receiptsQueue, Keys: strings.Split(letters, ""), KeySeconds: distant}
	for _, key := range req.Keys {
		req.Items = append(req.Items, pushItems([]item{{receiptsQueue, part, key}})...)
	}
	_, err := r.b.Producer.Send(ctx, req)
	return err
}

func (r *rig) receive(ctx context.Context, queue, part string, seconds int64, how consume.Receive) (*consume.PopResult, error) {
	return r.b.Consumer.Pop(ctx, consume.PopRequest{
		Tenant: state.DefaultTenant, Queue: queue, Pinned: true, Partition: part, Batch: 10, LeaseSeconds: seconds, Receive: &how,
	})
}

// settle makes the same change to some messages of the last receive.
func (r *rig) settle(ctx context.Context, letters string, change consume.ReceiptChange) error {
	req := &consume.SettleRequest{Tenant: state.DefaultTenant, Queue: receiptsQueue, MaxSeconds: 2 * distant}
	for _, m := range r.received.Messages {
		if strings.Contains(letters, string(m.TxnID)) {
			change.Receipt = consume.Receipt{Partition: m.PartitionUUID, Offset: m.Offset, Lease: r.received.LeaseID}
			req.Changes = append(req.Changes, change)
		}
	}
	results, err := r.b.Consumer.Settle(ctx, req)
	if err == nil && !slices.Equal(results, slices.Repeat([]consume.ReceiptStatus{consume.ReceiptApplied}, len(letters))) {
		return fmt.Errorf("the receipts of %q have the results %v", letters, results)
	}
	return err
}

// possibleStates returns the state after the last step of a script that has certainly happened, and those after the
// later ones. op names the calls of the script.
func possibleStates[S any](h *history, op string, leaves func(step int64) S) []S {
	possible := make([]S, 1)
	for _, e := range h.events {
		if e.Op != op {
			continue
		}
		if e.done != never {
			possible = nil
		}
		possible = append(possible, leaves(e.call.N))
	}
	return possible
}

// checkReceipts checks that each step is whole or absent: a message with its key, and a redrive with its cursor
// (SQ27, SQ38, SQ42, SQ50).
func (c *checker) checkReceipts() {
	var got receiptState
	setup, err := c.r.b.Admin.Setup(state.DefaultTenant, receiptsQueue)
	if refusal, ok := errors.AsType[*engine.Refusal](err); (!ok || refusal.Code != engine.CodeNotFound) && c.must("setup", err) {
		got = c.readReceipts(setup)
	}
	possible := possibleStates(c.certain, "receipts", func(i int64) receiptState { return receiptScript[i].leaves })
	if !slices.Contains(possible, got) {
		c.fail("the queue with receipts has %+v, possible: %+v", got, possible)
	}
}

func (c *checker) readReceipts(setup admin.QueueSetup) receiptState {
	const letters = "abcdef"
	ctx, got := context.Background(), receiptState{tag: setup.Annotations["tag"], keys: letters}
	receive := func(queue, part string) []consume.Delivered {
		res, err := c.r.receive(ctx, queue, part, 0, consume.Receive{})
		if !c.must("receive", err) {
			return nil
		}
		return res.Messages
	}
	if depth, err := shortcut.Depth(ctx, c.r.b.Query, state.DefaultTenant, receiptsQueue, new(state.QueueMode)); c.must("depth", err) {
		got.hidden = depth.Processing
	}
	for _, m := range receive(receiptsQueue, "p") {
		count, _ := m.Receives()
		name := strings.Replace(string(m.TxnID), m.ID.String(), "new", 1)
		got.ready = strings.TrimSpace(fmt.Sprintf("%s %s%d", got.ready, name, count-1))
	}
	for _, m := range receive(redrivenQueue, "p") {
		got.redriven += string(m.TxnID)
	}
	if tasks, err := c.r.b.Redrives.List(ctx, state.DefaultTenant, redrivenQueue); c.must("tasks", err) &&
		tasks != nil {
		got.redriven += fmt.Sprintf(", %d moved", tasks[0].Moved)
	}
	c.must("send", c.r.send(ctx, "again", letters))
	for _, m := range receive(receiptsQueue, "again") {
		got.keys = strings.Replace(got.keys, string(m.TxnID), "", 1)
	}
	return got
}
