package s3

import (
	"context"
	"sync/atomic"
	"time"
)

// sameKeyPause is the time between two writes of one key. Cloudflare R2 refuses more than one a second.
const sameKeyPause = 1100 * time.Millisecond

// writePace spaces consecutive writes of the same key. Only the probe makes those, so the last write is all it needs.
type writePace struct{ last atomic.Pointer[endedWrite] }

type endedWrite struct {
	key string
	at  time.Time
}

// begin waits until a key may be written, or ctx has ended. The caller calls end after its write.
func (p *writePace) begin(ctx context.Context, key string) (end func()) {
	if last := p.last.Load(); last != nil && last.key == key {
		select {
		case <-time.After(sameKeyPause - time.Since(last.at)):
		case <-ctx.Done():
		}
	}
	return func() { p.last.Store(&endedWrite{key, time.Now()}) }
}
