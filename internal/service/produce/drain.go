package produce

import (
	"context"
	"errors"
	"io"

	"queend/internal/core/engine"
	"queend/internal/core/spool"
	"queend/internal/core/state"
	"queend/internal/core/store"
)

// The limits of one drained log record.
const (
	drainItems = 500
	drainBytes = 4 << 20
)

// DrainSpool pushes the spooled messages in order, and deduplicates them only now (R120). It stops
// when the spool is empty, maintenance is on, the broker closes or an error occurs; the next call
// continues. New pushes do not wait for it. In a cluster only the leader drains.
func (svc *Service) DrainSpool() error {
	drainAll := svc.drainFiles
	if svc.Replica != nil {
		drainAll = svc.drainQueue
	}
	err := drainAll()
	// Under maintenance nothing was drained, so a failed write stays reported.
	if err != nil || svc.mayDrain() {
		svc.Report(engine.JobSpool, err)
	}
	return err
}

// HasSpooled reports whether pushes wait in the spool. The caller holds the lock.
func (svc *Service) HasSpooled() bool {
	if svc.Replica != nil {
		pending, _ := svc.State.SpoolPartitions()
		return pending != nil && pending.Retained() > 0
	}
	return svc.spool.Pending.Load() > 0
}

func (svc *Service) mayDrain() (yes bool) {
	if svc.Stopping() || !svc.Plans() {
		return false
	}
	svc.LockedFor(engine.JobSpool, func() { yes = !svc.State.Maintenance })
	return yes
}

// drainSource is a part of the spool: a file, or some messages of a cluster's spool queue.
type drainSource interface {
	// next returns the next record, or io.EOF. It sets aside what is damaged.
	next() (*spool.Record, error)
	// setAside keeps a record that cannot be pushed, and logs why.
	setAside(rec *spool.Record, why string) error
	// advance adds the events that remove the records before end from the spool. The caller holds
	// the lock, and commits rec.
	advance(rec *state.Record, end int64)
	// pushed reports that n records have been stored durably.
	pushed(n int)
}

// drainFrom pushes the records of a source. done is false if maintenance or shutdown interrupted it.
func (svc *Service) drainFrom(source drainSource) (done bool, err error) {
	d := &drain{svc: svc, source: source}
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

// drain moves the records of one source into the log.
type drain struct {
	svc       *Service
	source    drainSource
	lookahead *spooledItem // a record that was read already, but belongs to the next batch
}

// spooledItem is a spool record and the item that it is pushed as.
type spooledItem struct {
	*spool.Record
	item PushItem
}

func itemOf(rec *spool.Record) *spooledItem {
	return &spooledItem{rec, PushItem{
		Queue: rec.Queue, Partition: rec.Partition, id: rec.Message.ID, TxnID: rec.Message.TxnID, TraceID: rec.Message.TraceID,
		Headers: rec.Message.Headers, Payload: rec.Message.Payload, Terms: TermsOf(&rec.Message), confidential: rec.Message.Encrypted,
	}}
}

// batch pushes the next records that share a tenant and producer, or returns io.EOF. They may all be
// for one partition, so together they must not exceed Config.EntryMaxBytes.
func (d *drain) batch() error {
	var all []*spooledItem
	size, limit := 0, int(min(drainBytes, d.svc.Config.EntryMaxBytes))
	for len(all) < drainItems && size < limit {
		rec, err := d.next()
		if errors.Is(err, io.EOF) {
			break
		}
		if err != nil {
			return err
		}
		if len(all) > 0 && (!rec.joins(all[0]) || size+rec.Size+MessageOverhead > limit) {
			d.lookahead = rec
			break
		}
		size += rec.Size + MessageOverhead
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
		rec, err := d.source.next()
		if err != nil {
			return nil, err
		}
		if it := itemOf(rec); d.decrypt(it) {
			return it, nil
		}
		if err := d.source.setAside(rec, "encrypted with a key that is not the one configured"); err != nil {
			return nil, err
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
	return d.store(ctx, all)
}

// store is push within the write budget. It halves records whose duplicate check runs into damage, to find those
// that fail.
func (d *drain) store(ctx context.Context, all []*spooledItem) error {
	tenant, last := all[0].Tenant, all[len(all)-1]
	var producer *string
	if first := all[0]; first.Message.HasProducer {
		producer = new(string(first.Message.Producer))
	}
	for {
		items := make([]PushItem, len(all))
		for i, rec := range all {
			items[i] = rec.item
		}
		advance := func(rec *state.Record) { d.source.advance(rec, last.End) }
		results, _, err := d.svc.storePush(ctx, nil, tenant, producer, items, advance)
		switch {
		case store.IsDamage(err) && len(all) > 1:
			if err := d.store(ctx, all[:len(all)/2]); err != nil {
				return err
			}
			all = all[len(all)/2:]
			continue
		case store.IsDamage(err) && len(all) == 1:
			results = []PushResult{{Status: PushFailed, Error: "it cannot be checked for a duplicate: " + err.Error()}}
		case err != nil:
			return err
		}
		taken, err := d.setAsideFailed(all, results)
		if err != nil {
			return err
		}
		if len(taken) == len(all) {
			d.source.pushed(len(all))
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
		} else if err := d.source.setAside(rec.Record, results[i].Error); err != nil {
			return nil, err
		}
	}
	return rest, nil
}
