//go:build linux

package crash

import (
	"context"
	"errors"
	"slices"
	"strconv"
	"strings"
	"testing"

	"queend/internal/queue/consume"
	"queend/internal/queue/erase"
	"queend/internal/queue/produce"
	"queend/internal/state"
	"queend/internal/timer"
	"queend/test/fusedisk"
	"queend/test/residue"
)

const erasedQueue = "customers"

// The steps of TestPowerCutWhileACustomerIsErased.
const (
	customersPushed int64 = iota + 1
	erasureBegun
	erasureDone
)

func secretOf(customer string) string { return `"` + strings.Repeat("secret-of-"+customer, 10) + `"` }

func TestPowerCutWhileACustomerIsErased(t *testing.T) {
	m := newMount(t, fusedisk.ChangesOnly)
	for i, mode := range modes {
		t.Run(mode.name, func(t *testing.T) { cutEverywhere(t, m, mode.sync, writerOf(i), useErasure) })
	}
}

func useErasure(s *session) {
	s.do(call{Op: "erase", N: customersPushed})
	s.checkpoint()
	s.checkpoint()
	s.do(call{Op: "erase", N: erasureBegun})
	s.do(call{Op: "erase", N: erasureDone})
	s.do(call{Op: "close"})
}

func (r *rig) eraseStep(ctx context.Context, step int64) (err error) {
	switch step {
	case customersPushed:
		var items []produce.PushItem
		for _, customer := range []string{"acme", "bolt"} {
			item := produce.PushItem{Queue: erasedQueue, Partition: customer, Payload: []byte(secretOf(customer))}
			items = append(items, item, item)
			items[len(items)-1].Delay = &produce.Delay{Micros: 86400 * state.Second}
		}
		_, err = r.b.Producer.Push(ctx, nil, state.DefaultTenant, nil, items)
	case erasureBegun:
		_, err = r.b.Eraser.Erase(ctx, erase.Request{Tenant: state.DefaultTenant, Queue: erasedQueue, Prefix: "acme"})
	case erasureDone:
		err = r.finishErasure(ctx)
	}
	return err
}

// erasureID returns the id of the only erasure, or 0.
func (r *rig) erasureID() (id int64) {
	e := r.b.Engine
	e.Locked(func() {
		space := state.Key{Tenant: state.DefaultTenant, Space: "\x00erasure"}
		for row := range e.State.Rows.WithPrefix(space, "") {
			id, _ = strconv.ParseInt(row.Name, 10, 64) //nolint:errcheck // 0 fails the check
		}
	})
	return id
}

func (r *rig) finishErasure(ctx context.Context) error {
	for range 20 {
		status, err := r.b.Eraser.Status(ctx, state.DefaultTenant, erasedQueue, r.erasureID())
		if err != nil || status.Done {
			return err
		}
		if err := r.b.Maintain(); err != nil {
			return err
		}
	}
	return errors.New("the erasure does not end")
}

// checkErased checks that an erasure which has begun ends by itself, that no file has the data after that, and that the
// neighbour keeps its message and its timer (OS40, OS42).
func (c *checker) checkErased(dir string) {
	ctx := context.Background()
	reached := slices.Min(possibleStates(c.certain, "erase", func(step int64) int64 { return step }))
	begun := c.r.erasureID() != 0
	if !begun && reached >= erasureBegun {
		c.fail("an acknowledged erasure is lost")
	}
	if begun && reached < erasureDone {
		c.must("erase", c.r.finishErasure(ctx))
	}
	if files, err := residue.Find(dir, secretOf("acme")); c.must("search", err) && begun && len(files) > 0 {
		c.fail("erased data is in %v", files)
	}
	if reached < customersPushed {
		return
	}
	req := consume.PopRequest{Tenant: state.DefaultTenant, Queue: erasedQueue, Batch: 9, Partitions: 9, Mode: "all"}
	got, err := c.r.b.Consumer.Pop(ctx, req)
	if !c.must("pop", err) {
		return
	}
	page, err := c.r.b.Timers.Search(ctx, timer.Query{Tenant: state.DefaultTenant, Queue: erasedQueue, Limit: 9})
	want := 2
	if begun {
		want = 1
	}
	if !c.must("timers", err) || len(page.Timers) != want || len(got.Messages) != want {
		c.fail("%d messages and %d timers are left, want %d of each", len(got.Messages), len(page.Timers), want)
		return
	}
	timer, err := c.r.b.Timers.Peek(ctx, state.DefaultTenant, erasedQueue, page.Timers[0].Key)
	kept := secretOf("bolt")
	if begun && c.must("peek", err) && string(got.Messages[0].Payload)+string(timer.Payload) != kept+kept {
		c.fail("the neighbour has %s and %s", got.Messages[0].Payload, timer.Payload)
	}
}
