package restore

import (
	"cmp"
	"context"
	"errors"
	"os"
	"path/filepath"
	"slices"

	"golang.org/x/sync/errgroup"

	"queend/internal/base/timeline"
	"queend/internal/core/engine"
	"queend/internal/core/store"
)

// openBase downloads a base into the directory, and loads its state.
func (r *restorer) openBase(ctx context.Context, number uint64) (*store.Rebuild, error) {
	base, err := r.timeline.ReadBase(ctx, number)
	if err != nil {
		return nil, err
	}
	if r.Claim != nil {
		if err := r.Claim(base.Bytes + r.logBytes(&base)); err != nil {
			return nil, err
		}
	}
	r.advance(func(p *Progress) { *p = Progress{Total: base.Bytes} })
	group, ctx := errgroup.WithContext(ctx)
	group.SetLimit(downloads)
	for _, file := range base.Files {
		group.Go(func() error { return r.download(ctx, file) })
	}
	if err := group.Wait(); err != nil {
		return nil, err
	}
	// The store reads this clock only to pace its jobs, which a restore does not want.
	return store.OpenRebuild(engine.Config{Dir: r.Dir, Now: func() int64 { return base.Time }}, base.LSN)
}

// logBytes returns the size of the log objects between a base and the next one. They are compressed about as well
// as the segment files that they turn into.
func (r *restorer) logBytes(base *timeline.Base) (bytes int64) {
	next := slices.IndexFunc(r.History.bases, func(b timeline.Base) bool { return b.Number > base.Number })
	for _, e := range r.History.logs {
		if e.Key >= base.Log && (next < 0 || e.Key <= r.History.bases[next].LSN) {
			bytes += e.Size
		}
	}
	return bytes
}

// download writes and syncs one file.
func (r *restorer) download(ctx context.Context, file timeline.File) (err error) {
	path := filepath.Join(r.Dir, filepath.FromSlash(file.Name))
	if err := cmp.Or(ctx.Err(), os.MkdirAll(filepath.Dir(path), 0o700)); err != nil {
		return err
	}
	f, err := os.OpenFile(path, os.O_CREATE|os.O_EXCL|os.O_WRONLY, 0o600)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, f.Close()) }()
	for _, part := range file.Parts {
		data, err := r.timeline.ReadPart(ctx, part)
		if err != nil {
			return err
		}
		if _, err := f.Write(data); err != nil {
			return err
		}
		r.advance(func(p *Progress) { p.Bytes += int64(len(data)) })
	}
	return f.Sync()
}
