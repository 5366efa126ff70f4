package produce

import (
	"encoding/base64"
	"slices"
	"unsafe"

	"queend"
	"queend/internal/disk/codec"
	"queend/internal/disk/encryption"
	"queend/internal/state"
	"queend/internal/store"
)

// staging stores very many or very large messages of one partition. They must be one record, so
// they are checked for duplicates in short holds of the lock, and encrypted and encoded outside
// it. The last hold only commits the finished bytes.
//
// If the basis changes meanwhile, the work is discarded and the caller plans everything in one
// hold.
type staging struct {
	*largePush
	basis   stagingBasis
	targets targetSet
	texts   []byte // see PushPlan.texts

	encoder  codec.Encoder // stagingPrefix bytes, then the messages
	count    int           // messages in encoder
	bytes    int           // counted against Config.EntryMaxBytes
	minted   queend.ID     // the last message id
	tooLarge bool          // the messages exceed that limit
}

// stagingBasis is the state that a staged push depends on.
type stagingBasis struct {
	queue       *state.Queue     // nil if the push creates the queue
	partition   *state.Partition // nil if the push creates the partition
	opts        state.Options
	end         queend.Offset
	maintenance bool
}

// Bytes reserved for the events before and after the messages.
const (
	stagingPrefix = 4 << 10
	stagingSuffix = 128
)

// stage stores items of one partition. If stored is false, nothing has changed.
func (x *largePush) stage(at []int32) (stored bool, err error) {
	s, sample := staging{largePush: x}, &x.items[at[0]]
	x.svc.engine.Locked(func() { _, _, s.basis = s.begin(nil, sample) })
	if _, isJob := sample.poolOf(&s.basis.opts); isJob || s.basis.maintenance {
		return false, nil
	}
	firsts := s.firstOfEachID(at)
	s.reserve(at)
	var some []int32
	for from := 0; from < len(at); from += PartItems {
		some = some[:0]
		for k := from; k < min(from+PartItems, len(at)); k++ {
			if firsts == nil || int(firsts[k]) == k {
				some = append(some, at[k])
			}
		}
		if valid, err := s.add(some); !valid {
			return false, err
		}
	}
	if len(s.encoder.Buf) < cap(s.encoder.Buf)/2 { // the tail would keep the unused capacity too
		s.encoder.Buf = append(make([]byte, 0, len(s.encoder.Buf)+stagingSuffix), s.encoder.Buf...)
	}
	x.svc.engine.Locked(func() { stored = s.commit(sample) })
	if stored {
		s.conclude(at, firsts)
	}
	for more := stored; more; { // index the ids while the log writes, before the client can look them up
		x.svc.engine.Locked(func() { more = x.svc.state.AdvanceIndex() })
	}
	return stored, nil
}

// begin starts a plan for the partition of an item. The caller holds the lock.
func (s *staging) begin(lookup *store.IDLookup, it *PushItem) (*PushPlan, *target, stagingBasis) {
	p := s.svc.NewPushPlan(s.svc.engine.Begin(), lookup, s.tenant, s.producer)
	p.targets = targetSet{all: s.targets.all[:0]}
	for _, tg := range s.targets.all {
		*tg = target{items: tg.items[:0], seen: tg.seen[:0]}
	}
	tg := p.target(it)
	s.targets = p.targets
	return p, tg, stagingBasis{tg.queue.live, tg.live, *tg.queue.opts, tg.first, s.svc.state.Maintenance}
}

// firstOfEachID is FirstEqual for the transaction ids; nil when no item has one.
func (s *staging) firstOfEachID(at []int32) []int32 {
	if !slices.ContainsFunc(at, func(i int32) bool { return len(s.items[i].TxnID) > 0 }) {
		return nil
	}
	type key struct {
		txn    string
		minted int // makes items without an id distinct
	}
	return FirstEqual(len(at), func(k int) key {
		if txn := s.items[at[k]].TxnID; len(txn) > 0 {
			return key{txn: unsafe.String(&txn[0], len(txn))} // a copy would double the garbage of the push
		}
		return key{minted: k}
	})
}

func (s *staging) encrypts() bool {
	return s.basis.opts.EncryptionEnabled && s.svc.engine.Config.EncryptionKey != nil
}

// reserve allocates the record's buffer once.
func (s *staging) reserve(at []int32) {
	p, size := s.svc.NewPushPlan(nil, nil, s.tenant, s.producer), 0
	for _, i := range at {
		it := &s.items[i]
		size += p.encodedBytes(&plannedItem{PushItem: it, txn: it.TxnID, payload: it.Payload})
		if s.encrypts() {
			size += base64.StdEncoding.EncodedLen(len(it.Payload)) - len(it.Payload) + encryption.EnvelopeOverhead
		}
	}
	s.encoder.Buf = make([]byte, stagingPrefix,
		stagingPrefix+min(size, int(s.svc.engine.Config.EntryMaxBytes))+stagingSuffix)
}

// add plans and encodes the next items, whose transaction ids all differ. valid is false
// after an error, and when the basis has changed.
func (s *staging) add(at []int32) (valid bool, err error) {
	if len(at) == 0 {
		return true, nil
	}
	s.gather(at)
	envelopes := s.svc.EncryptItems(s.tenant, s.part)
	var p *PushPlan
	var tg *target
	err = s.svc.store.PlanWithLookup(func(lookup *store.IDLookup) bool {
		var basis stagingBasis
		if p, tg, basis = s.begin(lookup, &s.part[0]); basis != s.basis {
			valid = false
			return true
		}
		valid, p.texts, p.Envelopes = true, s.texts[:0], envelopes
		tg.first += queend.Offset(s.count)
		tg.bytes, tg.minted, tg.tooLarge = s.bytes, s.minted, s.tooLarge
		ready := p.addAll(s.part, s.results)
		valid = !tg.meetsEarlier // which takes further events
		return ready
	})
	if err != nil || !valid {
		return false, err
	}
	for k, i := range at {
		s.set(i, &s.results[k])
	}
	p.encode(&s.encoder, tg)
	s.count, s.texts = s.count+len(tg.items), p.texts
	s.bytes, s.minted, s.tooLarge = tg.bytes, tg.minted, tg.tooLarge
	return true, nil
}

// commit stores the messages, unless the basis has changed. The caller holds the lock.
func (s *staging) commit(sample *PushItem) (valid bool) {
	p, tg, basis := s.begin(nil, sample)
	frozen := s.svc.engine.FrozenUntil(state.QueueKey{Tenant: s.tenant, Name: sample.Queue}) != nil
	if basis != s.basis || frozen {
		return false
	}
	rec := p.rec
	if s.count > 0 && !s.tooLarge {
		p.announce(tg, s.count)
		if from := stagingPrefix - rec.Size(); from >= 0 {
			copy(s.encoder.Buf[from:], rec.Encoder.Buf)
			rec.Encoder.Buf = s.encoder.Buf[from:]
		} else { // a new queue with very many groups
			rec.Encoder.Buf = append(rec.Encoder.Buf, s.encoder.Buf[stagingPrefix:]...)
		}
	}
	if !s.counted {
		rec.Totals.PushRequests++
	}
	s.lsn = s.svc.engine.Commit(rec)
	s.svc.Capacity.MakeRoom()
	return true
}

// conclude completes the receipts: repeated ids become duplicates, and if the push is too large,
// the items that were already planned fail.
func (s *staging) conclude(at, firsts []int32) {
	for k, i := range at {
		r := &s.receipts[i]
		switch {
		case firsts != nil && int(firsts[k]) != k:
			*r = s.receipts[at[firsts[k]]]
			if r.status == PushQueued {
				r.status = PushDuplicate
			}
		case s.tooLarge && r.status == PushQueued:
			r.status, r.offset, r.error = PushFailed, queend.NoOffset, s.errorIndex(ReasonTooLarge)
		}
	}
}
