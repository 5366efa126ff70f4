package fuzz

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"gotest.tools/v3/assert"

	"queend/internal/backup"
	"queend/internal/backup/restore"
	"queend/internal/state"
	"queend/test/faultystore"
)

// followColdRuns tells the model where the cold runs end. Retention and estimates depend on that.
func (h *harness) followColdRuns() {
	e := h.b.Engine
	e.Locked(func() {
		for _, q := range h.m.queues {
			for _, p := range q.order {
				p.coldLasts = nil
				for _, run := range e.State.Partition(e.State.Queue(state.DefaultTenant, q.name), p.name).Cold() {
					p.coldLasts = append(p.coldLasts, int(run.Last))
				}
			}
		}
	})
}

func (p *mPart) isCold(offset int) bool {
	return len(p.coldLasts) > 0 && offset <= p.coldLasts[len(p.coldLasts)-1]
}

// backlogIsEstimated reports whether a group starts within a cold run, all of which then counts as its backlog (OS27).
func (q *mQueue) backlogIsEstimated() bool {
	for _, p := range q.order {
		for _, g := range q.groups {
			last := g.cursor(p).committed
			if p.cursors[g] == nil && last >= p.start && p.isCold(last) && !slices.Contains(p.coldLasts, last) {
				return true
			}
		}
	}
	return false
}

// isBeyondTheModel reports whether such an estimate may decide which messages a queue takes or keeps. So may the
// estimated ages of cold messages, once a queue drops its oldest.
func (h *harness) isBeyondTheModel() bool {
	for _, q := range h.m.queues {
		o := &q.opts
		drops := o.Limited() && o.DropOldest && slices.ContainsFunc(q.order, func(p *mPart) bool { return len(p.coldLasts) > 0 })
		if drops || (o.Limited() || o.RetentionEnabled && o.CompletedRetentionSeconds > 0) && q.backlogIsEstimated() {
			return true
		}
	}
	return false
}

// verifyOffloaded compares all messages if some may have left the disk or the cache. That also fills the cache, without
// which a pop could return a shorter batch than the model's (OS26).
func (h *harness) verifyOffloaded(after op) error {
	_, restarted := after.(restartOp)
	objects := h.b.Offloader.Status().Objects
	if objects == h.objects && !restarted || objects == 0 {
		return nil
	}
	h.objects = objects
	return h.verifyLog()
}

func TestSequencesThatOffloadReadFromTheBucket(t *testing.T) {
	for seed := range uint64(20) {
		s, ops, err := generate(seed, 60, func(s *setup) { s.Bucket, s.Offloads = true, true })
		var status backup.OffloadStatus
		assert.NilError(t, cmp.Or(err, with(s, func(h *harness) (err error) {
			for _, o := range ops {
				err = cmp.Or(err, h.do(o))
			}
			status = h.b.Offloader.Status()
			return err
		})))
		if status.Runs > 0 && status.CacheMisses > 0 {
			return
		}
	}
	t.Fatal("20 sequences have read no offloaded message")
}

// end compares what no single command does.
func (h *harness) end() error {
	round := func() error { return cmp.Or(h.do(advanceOp{h.setBack/millisecond + 1000}), h.do(maintainOp{})) }
	if err := h.finishErasures(round); err != nil {
		return err
	}
	if err := h.do(logOp{}); err != nil {
		return err
	}
	return h.verifyEnd(slices.Concat(queueNames, h.m.names())...)
}

func (h *harness) verifyEnd(queues ...string) (err error) {
	if h.Bucket {
		err = h.verifyBackup()
	}
	if err != nil || !h.Jobs {
		return err
	}
	h.ctx = context.Background()
	return cmp.Or(h.hangUpAll(), h.verifyNothingIsLeft(queues...))
}

// verifyBackup ships the rest of the log, and checks that a restore gives the broker's state (OS14). The model
// does not follow it, so no command may come after it.
func (h *harness) verifyBackup() error {
	if err := h.hangUpAll(); err != nil {
		return err
	}
	h.b.Offloader.Eager = false
	var err error
	for range 2 { // a round offloads after it has shipped
		h.advance(h.setBack + second) // until a shipment is due by Config.Now
		err = cmp.Or(err, h.b.Maintain())
	}
	return cmp.Or(err, h.restoreInto(filepath.Join(h.base, "restored")))
}

// restore replaces the broker with one from its backup, which must have the whole log. That gets a bucket of its own.
func (h *harness) restore() error {
	h.used++
	if err := h.restoreInto(h.dir()); err != nil {
		return err
	}
	if err := h.close(); err != nil {
		return err
	}
	h.bucket = faultystore.New()
	if err := h.open(); err != nil {
		return err
	}
	_, err := h.b.ReleaseHold(h.ctx)
	return err
}

func (h *harness) restoreInto(dir string) error {
	ctx := context.Background()
	if status := h.b.Shipper.Status(); status.Forked || status.GapAt != 0 || status.Reaches == 0 {
		return fmt.Errorf("the status of the backup is %+v", status)
	}
	lsn, digest, err := h.b.Digest(ctx)
	if err := cmp.Or(err, os.Mkdir(dir, 0o700)); err != nil {
		return err
	}
	all, err := restore.Survey(ctx, h.bucket)
	if err != nil || len(all) != 1 {
		return errors.Join(err, fmt.Errorf("the bucket has %d timelines", len(all)))
	}
	now := func() time.Time { return time.UnixMicro(h.wall.Load()) }
	got, err := restore.Run(ctx, restore.Request{Bucket: h.bucket, History: &all[0], Dir: dir, Now: now})
	if err == nil && (got.LSN != lsn || got.Digest != digest) {
		err = fmt.Errorf("a restore gives record %d with the digest %x, and the broker has %d with %x", got.LSN, got.Digest, lsn, digest)
	}
	return err
}
