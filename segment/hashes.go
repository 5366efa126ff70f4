package segment

import "queend"

// Hashes calls yield with the offset, the timestamp and the Hash of the transaction id of each
// message of a run, until yield returns false. Unlike IDs it holds only one stripe in memory.
func (r *Reader) Hashes(e Entry, yield func(off queend.Offset, time int64, hash uint64) bool) error {
	s := scratches.Get().(*scratch)
	defer s.release()
	h, err := r.head(e, 0, s)
	if err != nil {
		return err
	}
	txn := make([]byte, 0, 64)
	for st := range h.overlapping(e.First, e.Last) {
		c, err := r.columns(&h, st, s)
		if err != nil {
			return err
		}
		for i := range st.n {
			txn = c.appendTxn(txn[:0], i)
			if !yield(st.first+queend.Offset(i), c.times[i], Hash(txn)) {
				return nil
			}
		}
	}
	return nil
}
