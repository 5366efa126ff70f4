package restore

import (
	"context"
	"time"

	"queend"
	"queend/internal/backup/timeline"
	"queend/internal/disk/objstore"
)

// Rivals tells a running broker which timelines keep a restore from choosing its own (OS39). Its own records do not
// change that, so if there are none, the bucket is read again only when another timeline has changed.
type Rivals struct {
	own      queend.ID
	lastKeys map[queend.ID]queend.LSN // of all timelines, when they were read
}

// Find returns the ends of the chain besides the broker's own timeline. It is not safe for concurrent use.
func (r *Rivals) Find(ctx context.Context, own timeline.Timeline) (found []queend.ID, err error) {
	timelines, err := timeline.All(ctx, own.Store)
	if err != nil || len(timelines) < 2 {
		return nil, err
	}
	if current, err := r.isCurrent(ctx, own.ID, timelines); current || err != nil {
		return nil, err
	}
	all := historiesOf(timelines)
	if err := forEach(ctx, own.Store, all, (*History).read); err != nil {
		return nil, err
	}
	*r = Rivals{own: own.ID, lastKeys: map[queend.ID]queend.LSN{}}
	link(all)
	for _, h := range all {
		r.lastKeys[h.Timeline] = h.lastKey()
	}
	for _, h := range openEnds(all[0].all, time.Time{}) {
		if h.Timeline != own.ID {
			found = append(found, h.Timeline)
		}
	}
	if len(found) > 0 {
		*r = Rivals{} // the cause may be an object that could not be read this time
	}
	return found, nil
}

// isCurrent reports whether the bucket has the same timelines as when it was read, and only the broker's has grown.
func (r *Rivals) isCurrent(ctx context.Context, own queend.ID, timelines []timeline.Timeline) (bool, error) {
	if own != r.own || len(timelines) != len(r.lastKeys) {
		return false, nil
	}
	for _, t := range timelines {
		lastKey, known := r.lastKeys[t.ID]
		if !known {
			return false, nil
		}
		if t.ID == own {
			continue
		}
		grown, err := t.HasLogAfter(ctx, lastKey)
		if objstore.IsDenied(err) {
			continue
		}
		if grown || err != nil {
			return false, err
		}
	}
	return true, nil
}
