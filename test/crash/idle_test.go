//go:build linux

package crash

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"sync/atomic"
	"testing"

	"queend/internal/disk/datadir"
	"queend/internal/engine"
	"queend/internal/queue/admin"
	"queend/internal/queue/consume"
	"queend/internal/state"
	"queend/test/fusedisk"
)

const idleQueue = "idle"

// idleScript has every call of TestPowerCutWhileAnIdlePartitionIsRemoved, with the messages and offsets that a pop gets
// after it. The offset of c shows that p was removed, because only then does another partition begin after it.
var idleScript = []struct{ op, txn, leaves string }{
	{"configure", "", ""},
	{"push", "a", "a0"},
	{op: "checkpoint"},
	{"push", "b", "a0b1"},
	{"consume", "", ""},
	{op: "checkpoint"},
	{op: "wait"},
	{"push elsewhere", "c", "c2"},
	{op: "checkpoint"},
}

func TestPowerCutWhileAnIdlePartitionIsRemoved(t *testing.T) {
	m := newMount(t, fusedisk.ChangesOnly)
	for i, mode := range modes {
		t.Run(mode.name, func(t *testing.T) { cutEverywhere(t, m, mode.sync, writerOf(i), useIdlePartition) })
	}
}

func useIdlePartition(s *session) {
	for i, step := range idleScript {
		switch step.op {
		case "checkpoint":
			s.checkpoint()
		case "wait":
			s.advance(1000) // longer than the ack window
			s.checkpoint()
		default:
			s.do(call{Op: "idle", N: int64(i)})
		}
	}
	s.do(call{Op: "close"})
}

// idleStep carries out a step of idleScript.
func (r *rig) idleStep(ctx context.Context, i int64) (err error) {
	switch step := idleScript[i]; step.op {
	case "configure":
		settings := []state.Setting{
			{Name: "partitionIdleSeconds", Int: 1}, {Name: "dedupWindowSeconds", Int: 1},
			{Name: "retentionEnabled", Bool: true}, {Name: "completedRetentionSeconds", Int: 1},
		}
		request := admin.Configure{Tenant: state.DefaultTenant, Queue: idleQueue, Settings: settings}
		_, err = r.b.Admin.Configure(ctx, request)
	case "push":
		_, err = r.b.Producer.Push(ctx, nil, state.DefaultTenant, nil, pushItems([]item{{idleQueue, "p", step.txn}}))
	case "push elsewhere":
		_, err = r.b.Producer.Push(ctx, nil, state.DefaultTenant, nil,
			pushItems([]item{{idleQueue, "other", step.txn}}))
	case "consume":
		_, err = r.consumeIdle(ctx)
	}
	return err
}

func (r *rig) consumeIdle(ctx context.Context) (messages string, err error) {
	got, err := r.b.Consumer.Pop(ctx,
		consume.PopRequest{Tenant: state.DefaultTenant, Queue: idleQueue, Batch: 9, AutoAck: true})
	if err != nil {
		return "", err
	}
	for _, m := range got.Messages {
		messages += fmt.Sprintf("%s%d", m.TxnID, m.Offset)
	}
	return messages, nil
}

// checkIdle checks that the removal of a partition loses and repeats nothing (R94).
func (c *checker) checkIdle() {
	got := ""
	setup, err := c.r.b.Admin.Setup(state.DefaultTenant, idleQueue)
	refusal, refused := errors.AsType[*engine.Refusal](err)
	absent := refused && refusal.Code == engine.CodeNotFound
	if !absent && c.must("setup", err) {
		if setup.Options.PartitionIdleSeconds != 1 {
			c.fail("partitionIdleSeconds is %d", setup.Options.PartitionIdleSeconds)
		}
		got, err = c.r.consumeIdle(context.Background())
		c.must("pop", err)
	}
	possible := possibleStates(c.certain, "idle", func(step int64) string { return idleScript[step].leaves })
	if !slices.Contains(possible, got) {
		c.fail("the queue with an idle partition has %q, possible: %q", got, possible)
	}
}

func TestPowerCutWhileCheckpointsCopyPages(t *testing.T) {
	m := newMount(t, fusedisk.ChangesOnly)
	for i, mode := range modes {
		t.Run(mode.name, func(t *testing.T) {
			before := imagesWithPages.Load()
			cutEverywhere(t, m, mode.sync, writerOf(i), usePages)
			if imagesWithPages.Load() == before {
				t.Error("no image has a checkpoint with pages")
			}
		})
	}
}

func usePages(s *session) {
	s.do(call{Op: "pages"})
	for round := range 3 {
		txn := fmt.Sprint("order-", round)
		s.do(call{Op: "push", Items: []item{{"work", "p0", txn}, {"work", txn, txn + "-own"}}})
		got := s.do(call{Op: "pop", Queue: "work", Group: "g", Batch: 9})
		s.do(call{Op: "ack", Group: "g", Acks: acks(got, consume.Completed)})
		s.checkpoint()
	}
	s.do(call{Op: "close"})
}

// allowPages makes the broker pack partitions at once, so that checkpoints copy them.
func (r *rig) allowPages() {
	e := r.b.Engine
	e.Locked(func() { e.State.PackEagerly = true })
}

var imagesWithPages atomic.Int64

// countPages counts an image if one of its checkpoints has pages.
func countPages(dir string) error {
	found, err := datadir.FindChains((&datadir.Dir{Path: dir}).Checkpoints())
	if err != nil && !errors.Is(err, os.ErrNotExist) {
		return err
	}
	hasPages := false
	for _, chain := range found.Chains {
		for _, file := range chain.Files {
			if _, err := datadir.ReadCheckpoint(file.Path, func(entry []byte) error {
				hasPages = hasPages || entry[0] == state.KindPageSnapshot
				return nil
			}); err != nil {
				return err
			}
		}
	}
	if hasPages {
		imagesWithPages.Add(1)
	}
	return nil
}
