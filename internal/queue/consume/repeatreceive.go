package consume

import (
	"cmp"
	"fmt"
	"strconv"
	"strings"

	"queend"
	"queend/internal/state"
	"queend/internal/store"
	"queend/segment"
)

// A receive with an Attempt logs its result as a row, because responses are lost mostly when a broker fails (SQ36).
// The value has a line for each message:
//
//	lease, space, end of the timeout, space, partition number, space, offset, line feed

const (
	attemptTime     = 5 * state.Minute
	maxAttemptBytes = 128
)

func (p *popPlan) namesAttempt() bool { return p.req.Receive != nil && p.req.Receive.Attempt != "" }

func (p *popPlan) attemptKey(q *state.Queue) state.Key {
	space := "\x00received/" + strconv.FormatUint(uint64(q.ID), 10)
	return state.Key{Tenant: q.Tenant, Space: space, Name: p.req.Receive.Attempt}
}

// attempt is the content of that row.
type attempt struct {
	key     state.Key
	expires int64
	lease   queend.ID
	end     int64 // of the timeouts, as the receive or its last repetition has set them
	places  []state.Address
	moved   bool // a new leader has extended the lease since (CL15)
}

func (a *attempt) addTo(rec *state.Record, s *state.State) {
	var value []byte
	for _, at := range a.places {
		value = fmt.Appendln(value, a.lease, a.end, at.Partition, at.Offset)
	}
	rec.Add(s.NewRow(rec, a.key, string(value), a.expires))
}

func parseAttempt(row *state.Row) (a attempt, err error) {
	a.key, a.expires = row.Key, row.Expires
	var lease string
	for line := range strings.Lines(row.Value) {
		var at state.Address
		if _, err := fmt.Sscan(line, &lease, &a.end, &at.Partition, &at.Offset); err != nil {
			return a, fmt.Errorf("the row of the receive attempt %q: %w", row.Name, err)
		}
		a.places = append(a.places, at)
	}
	a.lease, err = queend.ParseID(lease)
	return a, err
}

// stillHolds reports whether a message has the lease and the timeout that the attempt has given it. By how much
// elections have extended it is not known, so after one any later end counts.
func (a *attempt) stillHolds(cur *state.Cursor, off queend.Offset, now int64) bool {
	f := cur.InflightOrZero()
	r := f.Marks.ReceivedAt(off)
	unchanged := f.LeaseUntil == a.end || (a.moved && f.LeaseUntil > a.end)
	return f.Lease == a.lease && cur.Leased(now) && r.Count > 0 && r.Early == 0 && unchanged
}

// noteReceive adds the row to the record of a claim. It leaves half of the key-value store to the deduplication ids,
// without which no message could be sent.
func (cl *popClaim) noteReceive(rec *state.Record, lease queend.ID) {
	s := cl.svc.state
	if !cl.pop.namesAttempt() || s.Rows.Bytes > cl.svc.engine.Config.KVMaxBytes/2 {
		return
	}
	a := attempt{
		key: cl.pop.attemptKey(cl.pop.group.Queue), expires: rec.Timestamp + attemptTime, lease: lease,
		end: cl.leaseEnd,
	}
	for _, m := range cl.pop.result.Messages {
		a.places = append(a.places, state.Address{Partition: s.PartitionByUUID(m.PartitionUUID).ID, Offset: m.Offset})
	}
	a.addTo(rec, s)
	cl.pop.result.attemptEnd = a.end
}

// repeatReceive returns the messages of an earlier receive with the same Attempt, and begins their timeouts again.
// It returns nil unless all are in flight and unchanged, because a client that has used a receipt has got the result.
func (p *popPlan) repeatReceive() (*PopResult, error) {
	if !p.namesAttempt() {
		return nil, nil
	}
	var failure error
	loader := p.svc.store.NewLoader(&store.Patience{Context: p.ctx})
	err := p.svc.engine.Plan(func() (done bool) {
		done, failure = p.planRepetition(loader)
		return done
	}, loader.Load)
	if len(p.result.Messages) == 0 {
		return nil, cmp.Or(err, failure)
	}
	if err := loader.ReserveCopies(); err != nil {
		return nil, err
	}
	var memory int64
	for _, m := range p.result.Messages {
		memory += p.memory.meter.Cost([]segment.Message{*m.Message})
	}
	if err := cmp.Or(p.memory.meter.Share.Take(memory), p.await()); err != nil {
		return nil, err
	}
	p.decrypt()
	return &p.result, nil
}

// planRepetition fills in the result and commits the new timeouts, if the attempt can be repeated. It is not done while
// the loader lacks a message. The caller holds the lock.
func (p *popPlan) planRepetition(loader *store.MessageLoader) (done bool, err error) {
	s := p.svc.state
	q := s.Queue(p.req.Tenant, p.req.Queue)
	if q == nil || q.Groups[p.req.Group] == nil {
		return true, nil
	}
	rec := p.svc.engine.Begin()
	row, found := s.Rows.Get(p.attemptKey(q))
	if !found || !row.Live(rec.Timestamp) {
		return true, nil
	}
	a, err := parseAttempt(&row)
	if err != nil {
		return true, err
	}
	a.moved = row.Updated <= p.svc.leasesMoved
	messages, ready := p.loadUnchanged(&a, q.Groups[p.req.Group], loader, rec.Timestamp)
	if !ready || messages == nil {
		return ready, nil
	}
	a.end = rec.Timestamp + p.claim.leaseLength(q)
	for part := range p.svc.liveParts(rec.Timestamp, q.Tenant, a.lease) {
		next := part.cursor.Clone()
		next.Inflight.LeaseUntil = a.end
		rec.Add(&state.CursorSet{Partition: part.Partition.ID, Cursor: *next})
	}
	a.addTo(rec, s)
	p.lsn = p.svc.engine.Commit(rec)
	p.claim.noteLeaseEnd(a.end, rec.Timestamp)
	p.result.Messages, p.result.LeaseID, p.result.Group = messages, a.lease, p.req.Group
	return true, nil
}

// loadUnchanged returns the messages of an attempt, or nil if one was removed or changed, or cannot be decrypted.
// The caller holds the lock.
func (p *popPlan) loadUnchanged(a *attempt, g *state.Group, loader *store.MessageLoader, now int64) (
	all []Delivered, ready bool,
) {
	ready = true
	for _, at := range a.places {
		part := p.svc.state.Partitions.Get(at.Partition)
		if part == nil {
			return nil, true
		}
		cur := part.Cursors.Find(g.ID)
		m, found, loaded := loader.Get(part, at.Offset)
		removed := loaded && !found
		unusable := removed || p.svc.engine.Undecryptable(part.Queue.Options.EncryptionEnabled, &m)
		if unusable || !a.stillHolds(cur, at.Offset, now) {
			return nil, true
		}
		ready = ready && loaded
		from := DeliveredFrom{Queue: p.req.Queue, Partition: part.Name, PartitionUUID: part.UUID, marks: cur.Marks()}
		all = append(all, Delivered{&m, &from})
	}
	return all, ready
}
