package restore

import (
	"context"
	"errors"
	"io/fs"
	"syscall"
	"time"

	"queend/internal/base/objstore"
)

// patient repeats calls that fail, for about half a minute, so that a long restore outlasts a short outage.
type patient struct{ objstore.Store }

const (
	firstPause   = 50 * time.Millisecond
	longestPause = 15 * time.Second
)

// repeat calls attempt until it is done.
func repeat(ctx context.Context, attempt func() (done bool)) {
	for pause := firstPause; !attempt() && pause <= longestPause; pause *= 2 {
		select {
		case <-time.After(pause):
		case <-ctx.Done():
			return
		}
	}
}

func (p patient) GetRange(ctx context.Context, key string, offset, length int64) (data []byte, err error) {
	repeat(ctx, func() bool {
		data, err = p.Store.GetRange(ctx, key, offset, length)
		return err == nil || errors.Is(err, objstore.ErrNotFound)
	})
	return data, err
}

func (p patient) List(ctx context.Context, folder, after string, visit func(objstore.Entry) error) (err error) {
	repeat(ctx, func() bool {
		var ended error
		err = p.Store.List(ctx, folder, after, func(e objstore.Entry) error {
			after, ended = e.Name, visit(e)
			return ended
		})
		return err == nil || ended != nil
	})
	return err
}

// isDenied reports whether a server or a file system has refused a call for lack of a right.
func isDenied(err error) bool {
	return errors.Is(err, objstore.ErrDenied) || errors.Is(err, fs.ErrPermission) || errors.Is(err, syscall.EROFS)
}

// write repeats a write, unless its error is an answer.
func write(ctx context.Context, attempt func() error) (err error) {
	repeat(ctx, func() bool {
		err = attempt()
		return err == nil || errors.Is(err, objstore.ErrNotFound) || errors.Is(err, objstore.ErrExists) || isDenied(err)
	})
	return err
}

func (p patient) Put(ctx context.Context, key string, data []byte) error {
	return write(ctx, func() error { return p.Store.Put(ctx, key, data) })
}

func (p patient) Create(ctx context.Context, key string, data []byte) error {
	return write(ctx, func() error { return p.Store.Create(ctx, key, data) })
}

func (p patient) Copy(ctx context.Context, from, to string) error {
	return write(ctx, func() error { return p.Store.Copy(ctx, from, to) })
}
