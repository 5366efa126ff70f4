//go:build linux

package crash

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"queend/internal/backup/restore"
	"queend/internal/broker"
	"queend/internal/disk/objstore"
	"queend/internal/engine"
	"queend/internal/inspect"
	"queend/internal/queue/consume"
	"queend/internal/state"
	"queend/test/faultystore"
	"queend/test/fusedisk"
)

// changesFile lies beside the data directory, and has a line for each change of the child's bucket. That orders the
// changes among the steps of the disk. They are read from the trace and not from an image, so a cut undoes none.
const changesFile = "bucket"

// bucketChange is such a line.
type bucketChange struct {
	Key  string
	Data []byte // nil after a deletion
}

// tracedBucket is the bucket of a child.
type tracedBucket struct {
	*faultystore.Store
	changes *json.Encoder
}

func newTracedBucket(dataDir string) (*tracedBucket, error) {
	f, err := os.Create(filepath.Join(filepath.Dir(dataDir), changesFile))
	return &tracedBucket{faultystore.New(), json.NewEncoder(f)}, err
}

func (b *tracedBucket) note(key string, err error) error {
	if err != nil {
		return err
	}
	return b.changes.Encode(bucketChange{key, b.Object(key)})
}

func (b *tracedBucket) Put(ctx context.Context, key string, data []byte) error {
	return b.note(key, b.Store.Put(ctx, key, data))
}

func (b *tracedBucket) Create(ctx context.Context, key string, data []byte) error {
	return b.note(key, b.Store.Create(ctx, key, data))
}

func (b *tracedBucket) Delete(ctx context.Context, key string) error {
	return b.note(key, b.Store.Delete(ctx, key))
}

// replayChanges applies the whole lines in a buffer to a bucket, and counts the deletions in each folder.
func replayChanges(t *testing.T, lines *bytes.Buffer, bucket *faultystore.Store, deleted map[string]int) {
	for bytes.HasSuffix(lines.Bytes(), []byte("\n")) {
		var c bucketChange
		must(t, json.Unmarshal(lines.Next(bytes.IndexByte(lines.Bytes(), '\n')+1), &c))
		if c.Data != nil {
			bucket.Set(c.Key, c.Data)
		} else {
			bucket.Remove(c.Key)
			deleted[folderOf(c.Key)]++
		}
	}
}

func folderOf(key string) string { return filepath.Base(filepath.Dir(key)) }

// archiveQueue is offloaded. Its last partition is never purged.
const archiveQueue = "archive"

var archivePartitions = []string{"p0", "p1", "p2"}

func (s *session) fillArchive(round int) {
	var items []item
	for i, part := range slices.Concat(archivePartitions, archivePartitions) {
		items = append(items, item{archiveQueue, part, fmt.Sprintf("archive-%d-%d", round, i)})
	}
	s.do(call{Op: "push", Items: items})
}

// rewriteArchive makes the broker replace the first object, and retire it.
func (s *session) rewriteArchive() {
	for _, part := range archivePartitions[:2] {
		s.do(call{Op: "purge", Queue: archiveQueue, Name: part})
	}
	for range 2 {
		s.advance(3600)
		s.do(call{Op: "maintain"})
	}
}

// shipForDays makes the broker ship its log, make bases, and delete the first of them. It also offloads messages,
// frees their local copy, rewrites an object and deletes it.
func shipForDays(s *session) {
	s.do(call{Op: "configure", Queue: archiveQueue})
	for base := range 3 {
		s.fillArchive(base)
		for round := range 2 {
			var items []item
			for i := range 9 {
				items = append(items, item{"work", fmt.Sprint("p", i%3), fmt.Sprintf("work-%d-%d-%d", base, round, i)})
			}
			s.do(call{Op: "push", Items: items})
			got := s.do(call{Op: "pop", Queue: "work", Group: "g", Batch: 7})
			s.do(call{Op: "ack", Group: "g", Acks: acks(got, consume.Completed)})
			s.checkpoint()
		}
		if base == 1 {
			s.rewriteArchive()
		}
		s.advance(49 * 3600) // more than the bucket keeps
	}
	s.do(call{Op: "maintain"})
	s.do(call{Op: "push", Items: []item{{"work", "p0", "last"}}})
	s.do(call{Op: "close"})
}

func objectConfig(bucket objstore.Store) engine.ObjectConfig {
	return engine.ObjectConfig{Store: bucket, URL: "s3://crash", BackupSeconds: 1, BackupDays: 1}
}

// TestPowerCutLeavesTheBackupWhole cuts the power of a broker with a bucket after each step. The bucket must never
// have a record that the disk can lose, and the disk must keep every record that the bucket lacks (OS8, OS11). Each
// offloaded message must be in one of the two, and the log must name every object (OS20, OS21).
func TestPowerCutLeavesTheBackupWhole(t *testing.T) {
	m := newMount(t, fusedisk.ChangesOnly)
	for i, mode := range modes {
		t.Run(mode.name, func(t *testing.T) {
			s := emptyDisk(t, m)
			s.sync, s.writer, s.bucket = mode.sync, writerOf(i), true
			if !s.open(m, true) {
				t.Fatal("the broker does not start")
			}
			shipForDays(s)
			s.c.kill()
			s.d.Cut()
			cutWithBucket(s)
		})
	}
}

// cutWithBucket checks the images after every step. With -short it checks those after each change of the bucket, which
// is when it is furthest ahead, with all unsynced writes lost, and others only now and then.
func cutWithBucket(s *session) {
	const shortStride = 61
	c := newCampaign(s.t, s.sync)
	defer c.end()
	w := fusedisk.NewState(s.d.Base, s.d.Trace())
	bucket, seen := faultystore.New(), map[uint64]bool{}
	var lines bytes.Buffer
	deleted := map[string]int{}
	for w.At < len(w.Ops) {
		step := &w.Ops[w.At]
		w.Step()
		changed := step.Kind == fusedisk.OpWrite && step.Path == "/"+changesFile
		if changed {
			lines.Write(step.Data)
			replayChanges(s.t, &lines, bucket, deleted)
			clear(seen)
		}
		for i := range fusedisk.Variants {
			if testing.Short() && !(changed && i == fusedisk.AllLost) && (w.At+i+int(seed()%shortStride))%shortStride != 0 {
				continue
			}
			v := &fusedisk.Variants[i]
			image := w.Image(v, seed()+uint64(i))
			if c.cuts.Add(1); seen[image.Sum()] {
				continue
			}
			seen[image.Sum()] = true
			c.opened.Add(1)
			name, bucket := fmt.Sprintf("cut after step %d (%s), %s", w.At, step.Where(), v.Name), bucket.Clone()
			c.work <- func() {
				if err := checkBackup(image, bucket, s.ahead); err != nil {
					c.failed.Add(1)
					s.t.Errorf("%s: %v", name, err)
				}
			}
		}
	}
	if deleted["base"] == 0 || deleted["cold"] == 0 {
		s.t.Errorf("the script has deleted no base, or no offloaded messages: %v", deleted)
	}
}

// checkBackup starts a broker on an image. It must continue the timeline in the bucket, up to its own state.
func checkBackup(image *fusedisk.Image, bucket *faultystore.Store, ahead int64) (err error) {
	ctx := context.Background()
	dir, err := os.MkdirTemp(scratchDir(), "queend-image-")
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(dir)) }()
	restored := filepath.Join(dir, "restored")
	if err := cmp.Or(image.WriteTo(dir), os.Mkdir(restored, 0o700)); err != nil {
		return err
	}
	r := &rig{ahead: &atomic.Int64{}}
	r.ahead.Store(ahead)
	cfg := r.config(filepath.Join(dir, "data"))
	cfg.Manual, cfg.Objects = true, objectConfig(bucket)
	if r.b, err = broker.Open(cfg); err != nil {
		return fmt.Errorf("open: %w", err)
	}
	defer func() { err = errors.Join(err, r.b.Close(ctx)) }()
	if err := checkArchive(r.b, bucket); err != nil {
		return err
	}
	// This record takes the number of the first that was lost.
	if out := r.do(&call{Op: "push", Items: []item{{"work", "p0", "after-the-cut"}}}); out.Err+out.Refused != "" {
		return fmt.Errorf("push: %s%s", out.Err, out.Refused)
	}
	for range 2 { // a round offloads after it has shipped
		r.ahead.Add(2 * state.Second)
		err = cmp.Or(err, r.b.Maintain())
	}
	err = cmp.Or(err, checkArchive(r.b, bucket))
	if status := r.b.Shipper.Status(); err != nil || status.Forked || status.GapAt != 0 || status.Reaches == 0 {
		return errors.Join(err, fmt.Errorf("the status of the backup is %+v", status))
	}
	lsn, digest, err := r.b.Digest(ctx)
	if err != nil {
		return err
	}
	all, err := restore.Survey(ctx, bucket)
	if err != nil || len(all) != 1 {
		return errors.Join(err, fmt.Errorf("the bucket has %d timelines", len(all)))
	}
	got, err := restore.Run(ctx, restore.Request{Bucket: bucket, History: &all[0], Dir: restored, Now: time.Now})
	if err == nil && (got.LSN != lsn || got.Digest != digest) {
		err = fmt.Errorf("a restore gives record %d with the digest %x, and the broker has %d with %x", got.LSN, got.Digest, lsn, digest)
	}
	return err
}

// checkArchive reads all retained messages of the archive, and counts the objects.
func checkArchive(b *broker.Broker, bucket *faultystore.Store) error {
	for _, part := range archivePartitions {
		req := inspect.FetchRequest{Tenant: state.DefaultTenant, Entries: []inspect.FetchEntry{{Queue: archiveQueue, Partition: part, MaxBytes: 1 << 20}}}
		got, err := b.Query.Fetch(context.Background(), req)
		if err == nil && got[0].LogStart > 0 && part != archivePartitions[2] {
			req.Entries[0].Offset = got[0].LogStart
			got, err = b.Query.Fetch(context.Background(), req)
		}
		if err != nil {
			return fmt.Errorf("reading %s of the archive: %w", part, err)
		}
		f := &got[0]
		if len(f.Records) != int(f.HighWatermark-req.Entries[0].Offset) {
			return fmt.Errorf("%s of the archive has %d messages from %d to %d", part, len(f.Records), f.LogStart, f.HighWatermark)
		}
		for _, m := range f.Records {
			if want := payload(string(m.TxnID)); string(m.Payload) != want {
				return fmt.Errorf("%s has the payload %s", m.TxnID, m.Payload)
			}
		}
	}
	keys := slices.DeleteFunc(bucket.Keys(), func(key string) bool { return folderOf(key) != "cold" })
	if known := b.Offloader.Status().Objects; len(keys) > known {
		return fmt.Errorf("the broker knows %d objects, and the bucket has %v", known, keys)
	}
	return nil
}
