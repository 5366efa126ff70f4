package restore

import (
	"context"
	"errors"
	"time"

	"queend/internal/base/objstore"
)

// patient repeats reads that fail, for about half a minute, so that a long restore outlasts a short outage.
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
