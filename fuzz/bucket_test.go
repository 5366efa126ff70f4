package fuzz

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"queend/internal/service/restore"
)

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
	h.advance(h.setBack + second) // until a shipment is due by Config.Now
	err := h.b.Maintain()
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
