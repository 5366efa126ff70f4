package segment

import (
	"encoding/binary"
	"slices"

	"github.com/cespare/xxhash/v2"

	"queend"
)

// Match is a message found by its transaction id.
type Match struct {
	Offset queend.Offset
	Time   int64 // microseconds
	ID     queend.ID
}

// Find returns the messages of a run whose transaction id is txnID, in offset order. hash is
// Hash(txnID). It is exact, and meant for ids that pass the run's Filter. It reads the stripes'
// filters and then only the id blocks that pass them.
func (r *Reader) Find(e Entry, txnID []byte, hash uint64) ([]Match, error) {
	found := map[string][]Match{string(txnID): nil}
	if err := r.find(e, []uint64{hash}, found); err != nil {
		return nil, err
	}
	return found[string(txnID)], nil
}

// FindAll is Find for several transaction ids, and reads no block twice.
func (r *Reader) FindAll(e Entry, txnIDs []string) (map[string][]Match, error) {
	found, hashes := make(map[string][]Match, len(txnIDs)), make([]uint64, len(txnIDs))
	for i, txn := range txnIDs {
		found[txn], hashes[i] = nil, xxhash.Sum64String(txn)
	}
	if err := r.find(e, hashes, found); err != nil {
		return nil, err
	}
	return found, nil
}

// find adds the messages of a run to the entries that found has for their transaction ids.
func (r *Reader) find(e Entry, hashes []uint64, found map[string][]Match) error {
	s := scratches.Get().(*scratch)
	defer s.release()
	h, err := r.head(e, 0, s)
	if err != nil {
		return err
	}
	fields, err := r.stripeFilters(&h, s)
	if err != nil {
		return err
	}
	var txn []byte
	for st := range h.overlapping(h.entry.First, h.entry.Last) {
		if len(fields) > 0 {
			field := fields[:filterSize(uint64(st.n))]
			fields = fields[len(field):]
			if !slices.ContainsFunc(hashes, func(hash uint64) bool { return mayHold(field, hash) }) {
				continue
			}
		}
		c, err := r.columns(&h, st, s)
		if err != nil {
			return err
		}
		for i := range st.n {
			txn = c.appendTxn(txn[:0], i)
			if have, wanted := found[string(txn)]; wanted {
				found[string(txn)] = append(have, Match{st.first + queend.Offset(i), c.times[i], c.ids[i]})
			}
		}
	}
	return nil
}

// stripeFilters reads the concatenated filters of a run's stripes into s. A run of one stripe has
// none.
func (r *Reader) stripeFilters(h *head, s *scratch) ([]byte, error) {
	if h.stripeFilterBytes == 0 {
		return nil, nil
	}
	e := h.entry
	pos := e.Pos + uint64(e.Size) + crcSize + filterSize(e.count())
	if pos > r.end || h.stripeFilterBytes > r.end-pos {
		return nil, r.damaged(damagedDescriptor(e.Pos, "filters of the stripes are out of range"))
	}
	s.filter = resize(s.filter, h.stripeFilterBytes)
	if err := r.readAt(s.filter, pos); err != nil {
		return nil, err
	}
	if binary.LittleEndian.Uint32(s.filter) != checksum(s.filter[crcSize:]) {
		return nil, r.damaged(damagedDescriptor(e.Pos, "checksum of the stripes' filters does not match"))
	}
	return s.filter[crcSize:], nil
}

// appendStripeFilters appends the filters of a run's stripes. hashes covers the whole run.
func appendStripeFilters(dst []byte, h *head, hashes []uint64) []byte {
	if h.count < 2 {
		return dst
	}
	at := len(dst)
	dst = append(dst, 0, 0, 0, 0)
	for st := range h.overlapping(h.entry.First, h.entry.Last) {
		dst = appendFilter(dst, hashes[:st.n])
		hashes = hashes[st.n:]
	}
	binary.LittleEndian.PutUint32(dst[at:], checksum(dst[at+crcSize:]))
	return dst
}
