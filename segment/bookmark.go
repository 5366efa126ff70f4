package segment

import (
	"sync"

	"queend"
)

// Bookmark is a read position with a decode cache, for reading a run sequentially with
// [Reader.ReadOn]. It keeps the current stripe's columns and payload block. The zero value is
// empty. It is not safe for concurrent use, and shares no memory with the messages returned.
type Bookmark struct {
	s    *scratch // nil if empty
	file queend.FileID
	head head   // aliases s
	at   stripe // the stripe whose columns are in s; none if at.n is 0
	next int    // index of the next message in that stripe
}

// bookmarks pools the bookmarks' buffers separately, because other scratches grow larger.
var bookmarks = sync.Pool{New: func() any { return new(scratch) }}

// enter moves the bookmark to run e, unless it is already there.
func (m *Bookmark) enter(r *Reader, e Entry) error {
	if m.s != nil && m.file == r.file && m.head.entry.Pos == e.Pos && m.head.entry.same(e) {
		return nil
	}
	if m.s == nil {
		m.s = bookmarks.Get().(*scratch)
	}
	m.file, m.at, m.next, m.s.rawAt = r.file, stripe{}, 0, 0
	h, err := r.head(e, 0, m.s)
	m.head = h
	return err
}

// shortStripe is the size up to which a stripe is read with one system call.
const shortStripe = 4 << 10

// columns returns the columns of st, and decodes them only if they are not cached.
func (m *Bookmark) columns(r *Reader, st stripe) (*columns, error) {
	if m.at.n > 0 && m.at.pos == st.pos {
		return &m.s.columns, nil
	}
	m.at, m.s.stripe = stripe{}, m.s.stripe[:0]
	if size := st.end() - st.pos; size <= shortStripe {
		m.s.stripe = resize(m.s.stripe, size)
		if err := r.readAt(m.s.stripe, st.pos); err != nil {
			return nil, err
		}
	}
	c, err := r.columns(&m.head, st, m.s)
	if err != nil {
		return nil, err
	}
	m.at = st
	return c, nil
}

// Inside reports whether the position is inside a stripe, so that keeping it saves decoding.
func (m *Bookmark) Inside() bool { return m.s != nil && m.next > 0 && m.next < m.at.n }

// Release frees the buffers and resets m to the zero value.
func (m *Bookmark) Release() {
	if m.s != nil && m.Size() <= maxBookmark {
		bookmarks.Put(m.s)
	}
	*m = Bookmark{}
}

// maxBookmark is the largest bookmark whose buffers are pooled, in bytes.
const maxBookmark = 4 * maxBlock

// Size returns the bookmark's memory use in bytes.
func (m *Bookmark) Size() int {
	size := 256
	if s := m.s; s != nil {
		size += cap(s.head) + cap(s.filter) + cap(s.stored) + cap(s.ids) + cap(s.raw) + cap(s.stripe) + s.columns.size()
	}
	return size
}
