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

// The limits of one drained log record.
const (
	drainItems = 500
	drainBytes = 4 << 20
)

// DrainSpool pushes the spooled messages in order, and deduplicates them only now (R120). It stops
// when the spool is empty, maintenance is on, the broker closes or an error occurs; the next call
// continues. New pushes do not wait for it.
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
	// Files created after the listing are left for the next call.
	for _, n := range files {
		done, err := svc.drainFile(n)
		if err != nil || !done {
			return err
		}
		// Await does not sync in every mode, and until a sync the file is the only safe copy.
		if err := svc.AwaitSynced(svc.Log.Last()); err != nil {
			return err
		}
		if err := svc.spool.Remove(n); err != nil {
			return err
		}
	}
	return nil
}

func (svc *Service) mayDrain() (yes bool) {
	if svc.Stopping() {
		return false
	}
	svc.Locked(func() { yes = !svc.State.Maintenance })
	return yes
}

// drainFile pushes a file from the stored spool position on. done is false if maintenance or
// shutdown interrupted it.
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
	d := &drain{svc: svc, file: n, reader: r}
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

// drain moves one spool file into the log.
type drain struct {
	svc       *Service
	file      uint64
	reader    *spool.Reader
	lookahead *spooledItem // already read, belongs to the next batch
}

// spooledItem is a spool record and the item that it is pushed as.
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

// batch pushes the next records that share a tenant and producer, or returns io.EOF.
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
			d.lookahead = rec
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

// next returns the next usable record, and sets aside damaged or undecryptable ones.
func (d *drain) next() (*spooledItem, error) {
	if rec := d.lookahead; rec != nil {
		d.lookahead = nil
		return rec, nil
	}
	for {
		at := d.reader.Pos
		rec, damaged, err := d.reader.Next()
		switch {
		case errors.Is(err, spool.ErrDamaged):
			if err := d.setAside(at, damaged, bytes.Count(damaged, []byte(spool.Mark)), err.Error()); err != nil {
				return nil, err
			}
		case err != nil:
			return nil, err
		default:
			it := itemOf(rec)
			if d.decrypt(it) {
				return it, nil
			}
			if err := d.setAsideRecord(it, "encrypted with a key that is not the one configured"); err != nil {
				return nil, err
			}
		}
	}
}

// decrypt decrypts a payload, so that the queue's current option decides how it is stored. If no
// key is configured, it stays encrypted and can be read once the key is back.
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

func (r *spooledItem) size() int { return int(r.End - r.At) }

// joins reports whether two records can be pushed by one call.
func (r *spooledItem) joins(o *spooledItem) bool {
	return r.Tenant == o.Tenant && r.Message.HasProducer == o.Message.HasProducer && string(r.Message.Producer) == string(o.Message.Producer)
}

// push stores records together with the new spool position, and waits until they are durable. If
// some fail, it sets them aside and retries the rest.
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
		results, _, err := d.svc.storePush(ctx, tenant, producer, items, &state.SpoolDrained{SpoolPosition: state.SpoolPosition{File: d.file, Offset: last.End}})
		if err != nil {
			return err
		}
		taken, err := d.setAsideFailed(all, results)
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

// setAsideFailed sets aside the records that failed, and returns the others.
func (d *drain) setAsideFailed(all []*spooledItem, results []PushResult) (rest []*spooledItem, err error) {
	for i, rec := range all {
		if results[i].Status != PushFailed {
			rest = append(rest, rec)
		} else if err := d.setAsideRecord(rec, results[i].Error); err != nil {
			return nil, err
		}
	}
	return rest, nil
}

func (d *drain) setAsideRecord(rec *spooledItem, why string) error {
	return d.setAside(rec.At, spool.AppendRecord(nil, rec.Tenant, rec.Queue, rec.Partition, &rec.Message), 1, why)
}

// setAside saves bytes that cannot be pushed, and stops counting their items as pending.
func (d *drain) setAside(at int64, raw []byte, items int, why string) error {
	if err := d.svc.spool.SaveFailed(d.file, at, raw, why); err != nil {
		return err
	}
	d.svc.spool.Pending.Add(-int64(items))
	return nil
}
