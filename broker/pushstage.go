package broker

import (
	"encoding/base64"
	"slices"
	"unsafe"

	"queend"
)

// staging stores very many or very large messages of one partition. They must be one
// record, so they are checked for duplicates in short holds of the lock, and encrypted and
// encoded without it. The last hold only commits the finished bytes.
//
// That is right as long as nothing that the plan rests on changes. If something does, the
// work is dropped, and the caller plans all of it in one hold.
type staging struct {
	*largePush
	basis   stagingBasis
	targets targetSet
	texts   []byte // see pusher.texts

	e      encoder   // stagingPrefix bytes, then the messages
	count  int       // messages in e
	bytes  int       // that they count towards Config.EntryMaxBytes
	minted queend.ID // the last message id
	over   bool      // they are too large together
}

// stagingBasis is what the plan of a partition's messages depends on.
type stagingBasis struct {
	q           *queue     // nil: new
	p           *partition // nil: new
	opts        Options
	end         queend.Offset
	maintenance bool
}

// Room in the record for the events before and after the messages, in bytes.
const (
	stagingPrefix = 4 << 10
	stagingSuffix = 128
)

// stage stores the items at some indexes, which are all for one partition. Nothing has
// changed when stored is false.
func (x *largePush) stage(at []int32) (stored bool, err error) {
	s, like := staging{largePush: x}, &x.items[at[0]]
	x.svc.locked(func() { _, _, s.basis = s.begin(nil, like) })
	if s.basis.maintenance {
		return false, nil
	}
	firsts := s.firstOfEachID(at)
	s.reserve(at)
	var some []int32
	for from := 0; from < len(at); from += partItems {
		some = some[:0]
		for k := from; k < min(from+partItems, len(at)); k++ {
			if firsts == nil || int(firsts[k]) == k {
				some = append(some, at[k])
			}
		}
		if valid, err := s.add(some); !valid {
			return false, err
		}
	}
	if len(s.e.buf) < cap(s.e.buf)/2 { // the tail keeps the record with all its room
		s.e.buf = append(make([]byte, 0, len(s.e.buf)+stagingSuffix), s.e.buf...)
	}
	if x.svc.locked(func() { stored = s.commit(like) }); stored {
		s.conclude(at, firsts)
	}
	for more := stored; more; { // while the log writes, and before the client can ask for the ids
		x.svc.locked(func() { more = x.svc.state.advanceIndex() })
	}
	return stored, nil
}

// begin starts a plan for the partition of an item. The caller holds the lock.
func (s *staging) begin(lookup *idLookup, it *PushItem) (*pushPlan, *target, stagingBasis) {
	p := s.svc.newPushPlan(s.svc.begin(), lookup, s.tenant, s.producer)
	p.targets = targetSet{all: s.targets.all[:0]}
	for _, tg := range s.targets.all {
		*tg = target{items: tg.items[:0], seen: tg.seen[:0]}
	}
	tg := p.target(it)
	s.targets = p.targets
	return p, tg, stagingBasis{tg.q.live, tg.live, *tg.q.opts, tg.first, s.svc.state.maintenance}
}

// firstOfEachID is firstEqual for the transaction ids; nil when no item has one.
func (s *staging) firstOfEachID(at []int32) []int32 {
	if !slices.ContainsFunc(at, func(i int32) bool { return len(s.items[i].TxnID) > 0 }) {
		return nil
	}
	type key struct {
		txn    string
		minted int // items without an id differ from each other
	}
	return firstEqual(len(at), func(k int) key {
		if txn := s.items[at[k]].TxnID; len(txn) > 0 {
			return key{txn: unsafe.String(&txn[0], len(txn))} // a copy would double the garbage of the push
		}
		return key{minted: k}
	})
}

func (s *staging) encrypts() bool {
	return s.basis.opts.EncryptionEnabled && s.svc.cfg.EncryptionKey != nil
}

// reserve makes room for the record, so that it is laid out once.
func (s *staging) reserve(at []int32) {
	p, size := s.svc.newPushPlan(nil, nil, s.tenant, s.producer), 0
	for _, i := range at {
		it := &s.items[i]
		size += p.encodedBytes(&plannedItem{PushItem: it, txn: it.TxnID, payload: it.Payload})
		if s.encrypts() {
			size += base64.StdEncoding.EncodedLen(len(it.Payload)) - len(it.Payload) + envelopeOverhead
		}
	}
	s.e.buf = make([]byte, stagingPrefix, stagingPrefix+min(size, int(s.svc.cfg.EntryMaxBytes))+stagingSuffix)
}

// add plans and encodes the next items, whose transaction ids all differ. valid is false
// after an error, and when the basis has changed.
func (s *staging) add(at []int32) (valid bool, err error) {
	if len(at) == 0 {
		return true, nil
	}
	s.gather(at)
	for i := 0; i < len(s.part) && s.encrypts(); i++ {
		if it := &s.part[i]; !it.encrypted {
			if stored, err := s.svc.keys.encryptPayload(it.Payload); err == nil { // else the plan tries again, and fails the item
				it.Payload, it.encrypted = stored, true
			}
		}
	}
	var p *pushPlan
	var tg *target
	err = s.svc.store.planWithLookup(func(lookup *idLookup) bool {
		var basis stagingBasis
		if p, tg, basis = s.begin(lookup, &s.part[0]); basis != s.basis {
			valid = false
			return true
		}
		valid, p.texts = true, s.texts[:0]
		tg.first += queend.Offset(s.count)
		tg.bytes, tg.minted, tg.over = s.bytes, s.minted, s.over
		return p.addAll(s.part, s.results)
	})
	if err != nil || !valid {
		return false, err
	}
	for k, i := range at {
		s.set(i, &s.results[k])
	}
	p.encode(&s.e, tg)
	s.count, s.texts = s.count+len(tg.items), p.texts
	s.bytes, s.minted, s.over = tg.bytes, tg.minted, tg.over
	return true, nil
}

// commit stores the messages, unless the basis has changed. The caller holds the lock.
func (s *staging) commit(like *PushItem) (valid bool) {
	p, tg, basis := s.begin(nil, like)
	if basis != s.basis {
		return false
	}
	rec := p.rec
	if s.count > 0 && !s.over {
		p.create(tg)
		appendPushed(&rec.encoder, tg.id, tg.first, s.count)
		if from := stagingPrefix - rec.size(); from >= 0 {
			copy(s.e.buf[from:], rec.encoder.buf)
			rec.encoder.buf = s.e.buf[from:]
		} else { // a new queue with very many groups
			rec.encoder.buf = append(rec.encoder.buf, s.e.buf[stagingPrefix:]...)
		}
		rec.totals.PushMessages = uint64(s.count)
	}
	if !s.counted {
		rec.totals.PushRequests++
	}
	s.lsn = s.svc.commit(rec)
	return true
}

// conclude fails what was planned before it turned out too large, and answers the items
// that repeat the id of an earlier one.
func (s *staging) conclude(at, firsts []int32) {
	for k, i := range at {
		r := &s.receipts[i]
		switch {
		case firsts != nil && int(firsts[k]) != k:
			if *r = s.receipts[at[firsts[k]]]; r.status == PushQueued {
				r.status = PushDuplicate
			}
		case s.over && r.status == PushQueued:
			r.status, r.offset, r.error = PushFailed, queend.NoOffset, s.errorIndex(errTooLarge)
		}
	}
}
