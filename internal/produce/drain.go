package produce

import (
	"bytes"
	"context"
	"errors"
	"io"

	"queend/internal/engine"
	"queend/internal/spool"
	"queend/internal/state"
)

// Bounds of what is drained with one record of the log.
const (
	drainItems = 500
	drainBytes = 4 << 20
)

// DrainSpool pushes what the spool holds, in order, unless push maintenance
// is on (R120). It returns when the spool is empty, maintenance is switched
// on, the broker closes or something fails; what is left is drained the next
// time. Pushes that arrive meanwhile go straight in. Dedup applies now.
func (svc *Service) DrainSpool() error {
	err := svc.drainAll()
	// Under maintenance nothing was drained, so a failed write stays reported.
	if err != nil || svc.mayDrain() {
		svc.Report(engine.JobSpool, err)
	}
	return err
}

func (svc *Service) drainAll() error {
	files, err := svc.spool.Files()
	if err != nil || len(files) == 0 || !svc.mayDrain() {
		return err
	}
	if err := svc.spool.Rotate(); err != nil {
		return err
	}
	// Files that began since then are for the next time.
	for _, n := range files {
		done, err := svc.drainFile(n)
		if err != nil || !done {
			return err
		}
		// Where answers do not wait for a sync of the log, the messages are safe
		// in the file alone until then.
		if err := svc.AwaitSynced(svc.Log.Last()); err != nil {
			return err
		}
		if err := svc.spool.Remove(n); err != nil {
			return err
		}
	}
	return nil
}

// mayDrain reports whether pushes go in again.
func (svc *Service) mayDrain() (yes bool) {
	if svc.Stopping() {
		return false
	}
	svc.Locked(func() { yes = !svc.State.Maintenance })
	return yes
}

// drainFile pushes a file from where it is drained to. done is false when
// maintenance or the end of the broker came between.
func (svc *Service) drainFile(n uint64) (done bool, err error) {
	var at state.SpoolPosition
	svc.Locked(func() { at = svc.State.SpoolPosition })
	if n < at.File {
		return true, nil
	}
	r, err := spool.OpenReader(svc.spool.Path(n), spool.ResumeOffset(at, n))
	if err != nil {
		return false, err
	}
	defer r.Close()
	d := &drain{svc: svc, n: n, r: r}
	for svc.mayDrain() {
		err := d.batch()
		if errors.Is(err, io.EOF) {
			return true, nil
		}
		if err != nil {
			return false, err
		}
	}
	return false, nil
}

// drain is a file on its way into the log.
type drain struct {
	svc  *Service
	n    uint64
	r    *spool.Reader
	held *spooledItem // read, and for the next batch
}

// spooledItem is a record of the spool, and the item that it is pushed as.
type spooledItem struct {
	*spool.Record
	item PushItem
}

func itemOf(rec *spool.Record) *spooledItem {
	return &spooledItem{rec, PushItem{
		Queue: rec.Queue, Partition: rec.Partition, id: rec.Message.ID, TxnID: rec.Message.TxnID, TraceID: rec.Message.TraceID,
		Headers: rec.Message.Headers, Payload: rec.Message.Payload,
	}}
}

// batch pushes some records of one tenant and producer, in order; io.EOF says
// that there are none left.
func (d *drain) batch() error {
	var all []*spooledItem
	size := 0
	for len(all) < drainItems && size < drainBytes {
		rec, err := d.next()
		if errors.Is(err, io.EOF) {
			break
		}
		if err != nil {
			return err
		}
		if len(all) > 0 && (!rec.joins(all[0]) || size+rec.size() > drainBytes) {
			d.held = rec
			break
		}
		size += rec.size()
		all = append(all, rec)
	}
	if len(all) == 0 {
		return io.EOF
	}
	return d.push(all, int64(size))
}

// next returns the next record that can be pushed, and sets aside what
// cannot.
func (d *drain) next() (*spooledItem, error) {
	if rec := d.held; rec != nil {
		d.held = nil
		return rec, nil
	}
	for {
		at := d.r.Pos
		rec, damaged, err := d.r.Next()
		switch {
		case errors.Is(err, spool.ErrDamaged):
			if err := d.keep(at, damaged, bytes.Count(damaged, []byte(spool.Mark)), err.Error()); err != nil {
				return nil, err
			}
		case err != nil:
			return nil, err
		default:
			it := itemOf(rec)
			if d.decrypt(it) {
				return it, nil
			}
			if err := d.keepRecord(it, "encrypted with a key that is not the one configured"); err != nil {
				return nil, err
			}
		}
	}
}

// decrypt decrypts the payload of a record, which the push encrypts again by
// the flag that the queue has then. Without a key it stays as it is: so it is
// stored, and with the key again it can be read.
func (d *drain) decrypt(rec *spooledItem) bool {
	if !rec.Message.Encrypted {
		return true
	}
	payload, decrypted := d.svc.Keys.Decrypt(rec.Message.Payload)
	if !decrypted {
		d.svc.Keys.NoteUndecryptable("a spooled push")
	}
	rec.item.Payload, rec.item.encrypted = payload, !decrypted
	return decrypted || d.svc.Config.EncryptionKey == nil
}

// size is what the record takes up, in bytes.
func (r *spooledItem) size() int { return int(r.End - r.At) }

// joins reports whether two records can be pushed by one call.
func (r *spooledItem) joins(o *spooledItem) bool {
	return r.Tenant == o.Tenant && r.Message.HasProducer == o.Message.HasProducer && string(r.Message.Producer) == string(o.Message.Producer)
}

// push stores records and how far the file is drained, in one record of the
// log, and waits until that is durable. What the queue does not take is set
// aside first.
func (d *drain) push(all []*spooledItem, size int64) error {
	ctx := context.Background()
	release, err := d.svc.Admit(ctx, size)
	if err != nil {
		return err
	}
	defer release()
	tenant, last := all[0].Tenant, all[len(all)-1]
	var producer *string
	if first := all[0]; first.Message.HasProducer {
		sub := string(first.Message.Producer)
		producer = &sub
	}
	for {
		items := make([]PushItem, len(all))
		for i, rec := range all {
			items[i] = rec.item
		}
		results, _, err := d.svc.storePush(ctx, tenant, producer, items, &state.SpoolDrained{SpoolPosition: state.SpoolPosition{File: d.n, Offset: last.End}})
		if err != nil {
			return err
		}
		taken, err := d.keepRefused(all, results)
		if err != nil {
			return err
		}
		if len(taken) == len(all) {
			d.svc.spool.Pending.Add(-int64(len(all)))
			return nil
		}
		all = taken
	}
}

// keepRefused sets aside what the push refused, and with it stored nothing of
// the rest, which it returns.
func (d *drain) keepRefused(all []*spooledItem, results []PushResult) (rest []*spooledItem, err error) {
	for i, rec := range all {
		if results[i].Status != PushFailed {
			rest = append(rest, rec)
		} else if err := d.keepRecord(rec, results[i].Error); err != nil {
			return nil, err
		}
	}
	return rest, nil
}

// keepRecord sets aside a record that is whole, as it was.
func (d *drain) keepRecord(rec *spooledItem, why string) error {
	return d.keep(rec.At, spool.AppendRecord(nil, rec.Tenant, rec.Queue, rec.Partition, &rec.Message), 1, why)
}

// keep sets bytes of the file aside that hold some items.
func (d *drain) keep(at int64, raw []byte, items int, why string) error {
	if err := d.svc.spool.SaveFailed(d.n, at, raw, why); err != nil {
		return err
	}
	d.svc.spool.Pending.Add(-int64(items))
	return nil
}
