package restore

import (
	"cmp"
	"context"
	"errors"
	"os"
	"path/filepath"
	"slices"

	"golang.org/x/sync/errgroup"

	"queend/internal/backup/timeline"
	"queend/internal/engine"
	"queend/internal/store"
)

// openBase downloads a base into the directory, and loads its state.
func (r *restorer) openBase(ctx context.Context, route *route) (_ *store.Rebuild, err error) {
	t, base := r.timeline(route.leg.Timeline), route.base
	if base.Number != emptyBase {
		base, err = t.ReadBase(ctx, base.Number)
	}
	if err != nil {
		return nil, err
	}
	if r.Claim != nil {
		if err := r.Claim(base.Bytes + route.logBytes()); err != nil {
			return nil, err
		}
	}
	r.advance(func(p *Progress) { *p = Progress{Total: base.Bytes} })
	group, ctx := errgroup.WithContext(ctx)
	group.SetLimit(downloads)
	for _, file := range base.Files {
		group.Go(func() error { return r.download(ctx, t, file) })
	}
	if err := group.Wait(); err != nil {
		return nil, err
	}
	// The store reads this clock only to pace its jobs, which a restore does not want.
	return store.OpenRebuild(engine.Config{Dir: r.Dir, Now: func() int64 { return base.Time }}, base.LSN)
}

// logBytes returns the size of the log objects up to the next base. They are compressed about as well as the segment
// files that they turn into.
func (r *route) logBytes() (bytes int64) {
	for l := &r.leg; l != nil; l = l.next {
		last := l.lastKey()
		if next := slices.IndexFunc(l.bases, func(b timeline.Base) bool { return b.LSN > r.base.LSN }); next >= 0 {
			last = l.bases[next].LSN
		}
		for _, e := range l.logs {
			if e.Key >= l.firstKey && e.Key <= last {
				bytes += e.Size
			}
		}
	}
	return bytes
}

// download writes and syncs one file.
func (r *restorer) download(ctx context.Context, t timeline.Timeline, file timeline.File) (err error) {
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
		data, err := t.ReadPart(ctx, part)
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
