package restore

import (
	"context"
	"errors"
	"time"

	"queend/internal/disk/objstore"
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

// bucketError marks the failure of a read as that of the bucket, and not of the disk.
type bucketError struct{ error }

func (e bucketError) Unwrap() error { return e.error }

// isAnswer reports whether a call would end in the same way if it were repeated.
func isAnswer(err error) bool {
	return err == nil || errors.Is(err, objstore.ErrNotFound) || errors.Is(err, objstore.ErrExists) ||
		errors.Is(err, objstore.ErrArchived) || objstore.IsDenied(err)
}

func (p patient) GetRange(ctx context.Context, key string, offset, length int64) (data []byte, err error) {
	repeat(ctx, func() bool {
		data, err = p.Store.GetRange(ctx, key, offset, length)
		return isAnswer(err)
	})
	if err != nil {
		return nil, bucketError{err}
	}
	return data, nil
}

func (p patient) List(ctx context.Context, folder, after string, visit func(objstore.Entry) error) (err error) {
	var ended error
	repeat(ctx, func() bool {
		err = p.Store.List(ctx, folder, after, func(e objstore.Entry) error {
			after, ended = e.Name, visit(e)
			return ended
		})
		return ended != nil || isAnswer(err)
	})
	if err != nil && ended == nil {
		return bucketError{err}
	}
	return err
}

// write repeats a write, unless its error is an answer.
func write(ctx context.Context, attempt func() error) (err error) {
	repeat(ctx, func() bool {
		err = attempt()
		return isAnswer(err)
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
