package transfer

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"maps"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/valyala/fasthttp/fasthttputil"

	"queend/api"
	"queend/api/wire"
	"queend/internal/backup/restore"
	"queend/internal/broker"
	"queend/internal/cli/command"
	"queend/internal/cli/remote"
	"queend/internal/disk/objstore"
	"queend/internal/engine"
)

// source is the restore of the moment before a change.
type source struct {
	*change
	dir    string
	bucket objstore.Store
	loss   restore.Loss
	counts undoCounts

	// From its first export:
	groups    map[string]string // their starting points
	dedupFrom int64             // a push after the change cannot have repeated a message from before this time
	given     map[lineage]bool  // the missed messages that a restore has appended for an inherited group

	// From the earlier sources that are not in it:
	followsAnother bool
	inherited      map[string]string // the groups of the deleted queues, with their first starting points
}

// inherit takes over the groups that the queue would have had without the earlier deletions.
func (s *source) inherit(earlier []*source) {
	s.inherited, s.given = map[string]string{}, map[lineage]bool{}
	for _, e := range slices.Backward(earlier) {
		if e.finished < s.number {
			continue
		}
		s.followsAnother = true
		if e.deletes() {
			maps.Copy(s.inherited, e.groups)
		}
	}
}

// shieldedBucket reads a bucket, but keeps all that is written in a directory. A restore can so take over the
// offloaded messages where they are, and the running broker never sees its marks.
type shieldedBucket struct {
	objstore.Store // the directory
	real           objstore.Store
}

func (b shieldedBucket) GetRange(ctx context.Context, key string, offset, length int64) ([]byte, error) {
	data, err := b.Store.GetRange(ctx, key, offset, length)
	if errors.Is(err, objstore.ErrNotFound) {
		return b.real.GetRange(ctx, key, offset, length)
	}
	return data, err
}

// List leaves out what was written, which nobody looks for.
func (b shieldedBucket) List(ctx context.Context, folder, after string, visit func(objstore.Entry) error) error {
	return b.real.List(ctx, folder, after, visit)
}

// restoreSource restores the moment before a change into a new directory, and finds what the change has removed.
func (u *undo) restoreSource(ctx context.Context, b *liveBackup, c *change, dir string) (*source, error) {
	history, err := b.historyAt(c.moment)
	if err != nil {
		return nil, err
	}
	s, written := &source{change: c, dir: filepath.Join(dir, "data")}, filepath.Join(dir, "bucket")
	if err := errors.Join(os.MkdirAll(s.dir, 0o700), os.Mkdir(written, 0o700)); err != nil {
		return nil, err
	}
	s.bucket = shieldedBucket{objstore.NewDir(written), b.bucket}
	progress := u.Progress()
	defer progress.End()
	req := restore.Request{Bucket: s.bucket, History: history, To: c.moment, Dir: s.dir, Now: time.Now, TakeOver: true}
	req.Claim = func(bytes int64) error {
		if err := u.CheckSpace(s.dir, bytes); err != nil {
			return fmt.Errorf("%w; TMPDIR chooses another place", err)
		}
		return nil
	}
	req.Progress = func(p restore.Progress) {
		if p.Reached.IsZero() {
			progress.Update("downloading the base: %s of %s",
				command.FormatBytes(p.Bytes), command.FormatBytes(p.Total))
		} else {
			progress.Update("replaying the log: at %s of %s", restore.Format(p.Reached), c.Time)
		}
	}
	res, err := restore.Run(ctx, req)
	if err != nil {
		return nil, err
	}
	trace := restore.Mistake{
		Timelines: b.timelines(), Dir: s.dir, LSN: res.LSN,
		Tenant: u.tenant, Queue: u.queue, Entry: c.number, RequestID: c.RequestID, Resumes: c.begun != never,
	}
	if !u.dryRun {
		trace.Await = u.leaseWaiter(ctx)
	}
	progress.During("finding what was removed", func() { s.loss, err = restore.TraceMistake(ctx, trace) })
	return s, err
}

// sourceCacheBytes is the cache of offloaded messages, which an export reads one partition after another.
const sourceCacheBytes = 256 << 20

// export writes the lines of a source that a filter admits. It fails if a payload stays encrypted.
func (u *undo) export(ctx context.Context, s *source, f *undoFilter, out io.Writer, p *command.Progress) (err error) {
	began := time.Now()
	cfg := engine.Config{
		Dir: s.dir, EncryptionKey: u.keys.EncryptionKey, OldEncryptionKeys: u.keys.OldEncryptionKeys,
		Now:    func() int64 { return began.UnixMicro() + time.Since(began).Microseconds() },
		Manual: true, // so that nothing expires, fires or is uploaded
	}
	cfg.Objects.Store, cfg.Objects.CacheBytes = s.bucket, sourceCacheBytes
	b, err := broker.Open(cfg)
	if err != nil {
		return err
	}
	defer func() {
		ended, cancel := context.WithCancel(ctx)
		cancel() // this skips the last checkpoint
		err = errors.Join(err, b.Close(ended))
	}()
	r, stop, err := u.serve(ctx, b)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, stop()) }()

	for group := range s.inherited {
		if f.seeks[group], err = seeksSinceDeletion(r, u.queue, group); err != nil {
			return err
		}
	}
	ofOthers := b.Telemetry.Health().Undecryptable // the start has read samples of all queues
	e := newExporter(r)
	e.undo, e.onlyPartition, e.progress = f, wire.OrZero(s.Partition), p
	err = e.writeTo(out, u.queue)
	lacksDeadLetters := e.deadEnvelopes > 0 && ofOthers > 0
	if b.Telemetry.Health().Undecryptable > ofOthers || f.ciphertexts > 0 || lacksDeadLetters {
		return errMissingKey
	}
	return err
}

var errMissingKey = errors.New("the queue has encrypted data, and this command lacks its key; " +
	"give it the broker's QUEEN_ENCRYPTION_KEY or QUEEN_ENCRYPTION_KEY_FILE, with the old keys too")

// serve gives a broker an API that only this process can reach, and returns the command with a client for that. Its
// requests fail once ctx has ended.
func (u *undo) serve(ctx context.Context, b *broker.Broker) (_ *remote.Remote, stop func() error, err error) {
	pipes := fasthttputil.NewInmemoryListener()
	transport := &http.Transport{DialContext: func(context.Context, string, string) (net.Conn, error) {
		return pipes.Dial()
	}}
	r := *u.Remote
	caller := &http.Client{Transport: untilDone{ctx, transport}}
	r.Client, err = remote.OpenClient(u.Console, "http://restored", "", caller)
	if err != nil {
		return nil, nil, err
	}
	if u.Tenant != "" {
		r.Client = r.WithTenant(u.Tenant)
	}
	server, err := api.New(api.Config{Log: slog.New(slog.DiscardHandler), Tenancy: u.Tenant != "", NoConsole: true})
	if err != nil {
		return nil, nil, err
	}
	server.Attach(b)
	served := make(chan error, 1)
	go func() { served <- server.Serve(pipes) }()
	return &r, func() error {
		transport.CloseIdleConnections()
		return errors.Join(server.Shutdown(context.WithoutCancel(ctx)), <-served)
	}, nil
}

// untilDone makes no further request once a context has ended.
type untilDone struct {
	ctx context.Context
	http.RoundTripper
}

func (t untilDone) RoundTrip(req *http.Request) (*http.Response, error) {
	if err := t.ctx.Err(); err != nil {
		return nil, err
	}
	return t.RoundTripper.RoundTrip(req)
}
