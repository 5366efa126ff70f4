package inspect

import (
	"cmp"
	"context"

	"queend"
	"queend/internal/disk/encryption"
	"queend/internal/state"
	"queend/internal/store"
)

// StoredPosition is the stored cursor of a group on a partition (X17).
type StoredPosition struct {
	Queue, Partition string
	Found            bool          // the group has a cursor there
	Offset           queend.Offset // the next that the group reads
	Metadata         string
}

// read fills in the position from a group, which may be nil, and a partition of its queue.
func (s *StoredPosition) read(g *state.Group, p *state.Partition) {
	if g == nil || p == nil {
		return
	}
	if cur := p.Cursors.Find(g.ID); cur != nil {
		s.Found, s.Offset, s.Metadata = true, cur.Committed+1, p.Metadata(g.ID)
	}
}

// ReadPositions fills in entries that name a queue and a partition, which defaults to
// DefaultPartition. It reads them all at one moment, so it sees a transaction whole or not at all.
func (svc *Queries) ReadPositions(ctx context.Context, tenant queend.ID, group string, entries []StoredPosition) error {
	svc.engine.Locked(func() {
		for i := range entries {
			e := &entries[i]
			*e = StoredPosition{Queue: e.Queue, Partition: cmp.Or(e.Partition, state.DefaultPartition)}
			if q := svc.state.Queue(tenant, e.Queue); q != nil && !q.IsInternal() {
				e.read(q.Groups[group], svc.state.Partition(q, e.Partition))
			}
		}
	})
	return cmp.Or(svc.engine.AwaitAll(ctx), svc.decryptMetadata(entries))
}

func (svc *Queries) decryptMetadata(positions []StoredPosition) error {
	for i := range positions {
		stored := []byte(positions[i].Metadata)
		if !encryption.IsMarked(stored) {
			continue
		}
		plain, decrypted := svc.engine.Keys.Decrypt(stored)
		if !decrypted {
			return svc.engine.KeyRefusal("the metadata of a position")
		}
		positions[i].Metadata = string(plain)
	}
	return nil
}

// EachPosition passes all positions of a group to visit in parts, which it must not keep. Queues come
// in the order of their names, and partitions in that of their creation.
func (svc *Queries) EachPosition(ctx context.Context, tenant queend.ID, group string, visit func([]StoredPosition) error) error {
	var rows []StoredPosition
	for _, q := range svc.scanner.QueuesOf(ctx, tenant, func(q *state.Queue) bool { return q.Groups[group] != nil }) {
		err := svc.scanner.Partitions(ctx, q, store.Page{}, func(_ *store.IDLookup, p *state.Partition) bool {
			row := StoredPosition{Queue: q.Name, Partition: p.Name}
			row.read(q.Groups[group], p)
			if row.Found {
				rows = append(rows, row)
			}
			return true
		}, func() error {
			if err := svc.decryptMetadata(rows); err != nil {
				return err
			}
			return store.EmitRows(ctx, svc.scanner, rows, &rows, visit)
		})
		if err != nil {
			return err
		}
	}
	return svc.engine.AwaitAll(ctx)
}
