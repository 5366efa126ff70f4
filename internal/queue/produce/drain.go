package produce

import (
	"context"

	"queend"
	"queend/internal/engine"
	"queend/internal/state"
	"queend/internal/store"
	"queend/segment"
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
	svc.draining.Lock()
	defer svc.draining.Unlock()
	for svc.mayDrain() {
		d, err := svc.readPending()
		if d != nil {
			err = d.run()
		}
		if d == nil || err != nil {
			svc.engine.Tasks.Report(engine.TaskSpool, err)
			return err
		}
	}
	return nil
}

// WakeDrain has the background job call DrainSpool soon.
func (svc *Service) WakeDrain() { engine.Notify(svc.DrainSignal) }

func (svc *Service) mayDrain() (yes bool) {
	if svc.engine.Tasks.Stopping() || !svc.engine.Plans() {
		return false
	}
	svc.engine.LockedFor(engine.TaskSpool, func() { yes = !svc.state.Maintenance })
	return yes
}

// drain moves some messages of the pending partition to their queues. They fit into one log record even if all are
// set aside.
type drain struct {
	svc             *Service
	pending, failed *state.Partition
	messages        []segment.Message
	isSetAside      map[queend.Offset]bool
}

// readPending returns the drain of the oldest pending messages, or nil if there are none.
func (svc *Service) readPending() (*drain, error) {
	d := &drain{svc: svc, isSetAside: map[queend.Offset]bool{}}
	err := d.read(func(view *store.View) ([]segment.Message, error) { return view.Read(drainBytes) })
	if store.IsDamage(err) && svc.engine.Replica == nil { // in a cluster, another member has a sound copy
		err = d.read(d.readPastDamage)
	}
	if err != nil || len(d.messages) == 0 {
		return nil, err
	}
	return d, nil
}

// read sets the messages to what a function takes from a view of the oldest pending ones.
func (d *drain) read(take func(*store.View) ([]segment.Message, error)) (err error) {
	var view *store.View
	d.svc.engine.LockedFor(engine.TaskSpool, func() {
		d.pending, d.failed = d.svc.state.SpoolPartitions()
		if d.pending != nil {
			view = d.svc.store.View(d.pending, d.pending.Start, drainItems)
		}
	})
	if view == nil {
		return nil
	}
	defer view.Release()
	d.messages, err = take(view)
	return err
}

// readPastDamage reads one message at a time. A damaged one gets the text of its error as its payload. That is no
// spool record, so it is set aside, where it tells the operator of the loss.
func (d *drain) readPastDamage(view *store.View) (messages []segment.Message, _ error) {
	end := view.Next() + queend.Offset(view.Left())
	for at, size := view.Next(), 0; at < end; at++ {
		read, err := view.ReadAt(at, 1)
		if store.IsDamage(err) {
			read = []segment.Message{queueMessage(d.svc.engine.NewID(engine.TaskSpool), []byte(err.Error()))}
			read[0].Offset = at
		} else if err != nil {
			return nil, err
		}
		size += len(read[0].Payload)
		if size > drainBytes && len(messages) > 0 {
			break
		}
		messages = append(messages, read[0])
	}
	return messages, nil
}

// run pushes the messages in batches, unless maintenance or a shutdown interrupts it.
func (d *drain) run() error {
	for left := d.decode(); len(left) > 0; {
		if !d.svc.mayDrain() {
			return nil
		}
		n, size := d.nextBatch(left)
		if err := d.push(left[:n], size); err != nil {
			return err
		}
		left = left[n:]
	}
	var lsn queend.LSN
	d.svc.engine.LockedFor(engine.TaskSpool, func() { // for those that were set aside after the last push
		rec := d.svc.engine.Begin()
		d.advance(rec, d.messages[len(d.messages)-1].Offset+1)
		lsn = d.svc.engine.Commit(rec)
	})
	return d.svc.engine.Log.Wait(context.Background(), lsn)
}

// spooledItem is a spool record and the item that it is pushed as.
type spooledItem struct {
	*SpoolRecord
	item   PushItem
	offset queend.Offset // in the pending partition
	size   int64
}

func itemOf(rec *SpoolRecord) PushItem {
	m := &rec.Message
	return PushItem{
		Queue: rec.Queue, Partition: rec.Partition, id: m.ID, TxnID: m.TxnID, TraceID: m.TraceID,
		Headers: m.Headers, Payload: m.Payload, Options: OptionsOf(m), confidential: m.Encrypted,
	}
}

// decode returns the usable records, and sets aside damaged ones.
func (d *drain) decode() (all []*spooledItem) {
	for i := range d.messages {
		m := &d.messages[i]
		rec, err := DecodeSpoolRecord(m.Payload)
		if err != nil {
			d.setAside(m.Offset, err.Error())
			continue
		}
		it := &spooledItem{rec, itemOf(rec), m.Offset, int64(len(m.Payload) + MessageOverhead)}
		d.decrypt(it)
		all = append(all, it)
	}
	return all
}

// nextBatch returns how many of the first records share a tenant and a producer, and their size. They may all be
// for one partition, so together they must not exceed Config.EntryMaxBytes.
func (d *drain) nextBatch(all []*spooledItem) (n int, size int64) {
	limit := min(drainBytes, d.svc.engine.Config.EntryMaxBytes)
	for n, size = 1, all[0].size; n < len(all) && all[n].joins(all[0]) && size+all[n].size <= limit; n++ {
		size += all[n].size
	}
	return n, size
}

// decrypt decrypts a payload, so that the queue's current option decides how it is stored. If no key fits, it stays
// encrypted, and pops hold it back until the key returns (R101).
func (d *drain) decrypt(rec *spooledItem) {
	if !rec.Message.Encrypted {
		return
	}
	payload, decrypted := d.svc.engine.Keys.Decrypt(rec.Message.Payload)
	if !decrypted {
		d.svc.engine.Keys.NoteUndecryptable("a spooled push")
	}
	rec.item.Payload, rec.item.encrypted = payload, !decrypted
}

// joins reports whether two records can be pushed by one call.
func (r *spooledItem) joins(o *spooledItem) bool {
	return r.Tenant == o.Tenant && r.Message.HasProducer == o.Message.HasProducer && string(r.Message.Producer) == string(o.Message.Producer)
}

// push stores records together with the new spool position, and waits until they are durable. If
// some fail, it sets them aside and retries the rest.
func (d *drain) push(all []*spooledItem, size int64) error {
	ctx := context.Background()
	release, err := d.svc.engine.Admission.Admit(ctx, size)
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
		advance := func(rec *state.Record) { d.advance(rec, last.offset+1) }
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
		var taken []*spooledItem
		for i, rec := range all {
			if results[i].failed() {
				d.setAside(rec.offset, results[i].Error)
			} else {
				taken = append(taken, rec)
			}
		}
		if len(taken) == len(all) {
			return nil
		}
		all = taken
	}
}

// setAside makes advance copy a message to the failed partition, and logs why.
func (d *drain) setAside(at queend.Offset, why string) {
	d.isSetAside[at] = true
	d.svc.engine.Config.Log.Error("spool: a record was set aside", "id", d.messages[at-d.messages[0].Offset].ID, "why",
		why,
		"see", "queend spool list")
}

// advance adds the events that remove the messages before end from the spool. The caller holds the lock, and
// commits rec.
func (d *drain) advance(rec *state.Record, end queend.Offset) {
	var failed []segment.Message
	for _, m := range d.messages {
		if d.isSetAside[m.Offset] && d.pending.Start <= m.Offset && m.Offset < end {
			failed = append(failed, m)
		}
	}
	addMessages(rec, d.failed, failed)
	if d.pending.Start < end {
		rec.Add(&state.LogStart{Partition: d.pending.ID, Start: end})
	}
}
