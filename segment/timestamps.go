package segment

import "queend"

// Stamps calls visit with the first offset and the timestamps of the stripe that holds off. Unlike
// IDsRange it does not allocate, so visit must not keep the slice.
func (r *Reader) Stamps(e Entry, off queend.Offset, visit func(first queend.Offset, times []int64)) error {
	s := scratches.Get().(*scratch)
	defer s.release()
	h, err := r.head(e, 0, s)
	if err != nil {
		return err
	}
	for st := range h.overlapping(off, off) {
		c, err := r.columns(&h, st, s)
		if err != nil {
			return err
		}
		visit(st.first, c.times[:st.n])
		return nil
	}
	return r.damaged(damagedBlock(e.Partition, e.Pos, "run has no block with an offset that it should hold"))
}
