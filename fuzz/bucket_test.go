package fuzz

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"reflect"
	"testing"

	"gotest.tools/v3/assert"

	"queend/broker"
	"queend/internal/service/offload"
	"queend/internal/service/restore"
)

// offloader returns the service that the broker keeps to itself.
func (h *harness) offloader() *offload.Service {
	return (*offload.Service)(reflect.ValueOf(h.b).Elem().FieldByName("offloader").UnsafePointer())
}

// followColdRuns tells the model where the cold runs end. Only retention depends on that.
func (h *harness) followColdRuns() {
	svc := h.offloader()
	svc.Locked(func() {
		for _, q := range h.m.queues {
			for _, p := range q.order {
				p.coldLasts = nil
				for _, run := range svc.State.Partition(svc.State.Queue(broker.DefaultTenant, q.name), p.name).Cold() {
					p.coldLasts = append(p.coldLasts, int(run.Last))
				}
			}
		}
	})
}

func TestSequencesThatOffloadReadFromTheBucket(t *testing.T) {
	for seed := range uint64(20) {
		s, ops, err := generate(seed, 60, func(s *setup) { s.Bucket, s.Offloads = true, true })
		var status broker.OffloadStatus
		assert.NilError(t, cmp.Or(err, with(s, func(h *harness) (err error) {
			for _, o := range ops {
				err = cmp.Or(err, h.do(o))
			}
			status = h.b.OffloadStatus()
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
	if err := h.do(logOp{}); err != nil || !h.Bucket {
		return err
	}
	return h.verifyBackup()
}

// verifyBackup ships the rest of the log, and checks that a restore gives the broker's state (OS14). The model
// does not follow it, so no command may come after it.
func (h *harness) verifyBackup() error {
	ctx, dir := context.Background(), filepath.Join(h.base, "restored")
	if err := h.hangUpAll(); err != nil {
		return err
	}
	h.offloader().Eager = false
	var err error
	for range 2 { // a round offloads after it has shipped
		h.advance(h.setBack + second) // until a shipment is due by Config.Now
		err = cmp.Or(err, h.b.Maintain())
	}
	if status := h.b.BucketStatus(); err != nil || status.Forked || status.GapAt != 0 || status.Reaches == 0 {
		return errors.Join(err, fmt.Errorf("the status of the backup is %+v", status))
	}
	lsn, digest, err := h.b.Digest(ctx)
	if err := cmp.Or(err, os.Mkdir(dir, 0o700)); err != nil {
		return err
	}
	all, err := restore.Survey(ctx, h.bucket)
	if err != nil || len(all) != 1 {
		return errors.Join(err, fmt.Errorf("the bucket has %d timelines", len(all)))
	}
	got, err := restore.Run(ctx, restore.Request{Bucket: h.bucket, History: &all[0], Dir: dir})
	if err == nil && (got.LSN != lsn || got.Digest != digest) {
		err = fmt.Errorf("a restore gives record %d with the digest %x, and the broker has %d with %x", got.LSN, got.Digest, lsn, digest)
	}
	return err
}
