package inspect

import (
	"encoding/base64"
	"encoding/json"

	"github.com/tidwall/btree"

	"queend/internal/engine"
)

// MaxLimit is the most rows of a page.
const MaxLimit = 1000

// firstRows keeps the first rows in some order, so that a sorted page of a million rows needs only
// the memory of the page. Rows of which neither precedes the other are the same row.
type firstRows[T any] struct {
	limit int
	less  func(x, y *T) bool
	tree  *btree.BTreeG[*T]
	after *T   // rows up to this one belong to earlier pages; may be nil
	last  *T   // the last row of a full page, otherwise nil
	more  bool // a row was left out for lack of space
}

func newFirstRows[T any](limit int, less func(x, y *T) bool) *firstRows[T] {
	return &firstRows[T]{limit: min(max(limit, 1), MaxLimit), less: less, tree: btree.NewBTreeGOptions(less, btree.Options{NoLocks: true})}
}

// offer returns the stored row that equals row, after storing a copy if there was none. It returns
// nil if the row is not on the page. A row that was left out once is never accepted later, so a
// stored row has seen every offer for it, and the caller can sum into it.
func (f *firstRows[T]) offer(row *T) *T {
	if f.after != nil && !f.less(f.after, row) {
		return nil
	}
	if f.last != nil && f.less(f.last, row) {
		f.more = true
		return nil
	}
	if stored, found := f.tree.Get(row); found {
		return stored
	}
	stored := new(*row)
	f.tree.Set(stored)
	if f.tree.Len() > f.limit {
		f.tree.PopMax()
		f.more = true
	}
	if f.tree.Len() == f.limit {
		f.last, _ = f.tree.Max()
	}
	return stored
}

// rows returns the page in order.
func (f *firstRows[T]) rows() []*T { return f.tree.Items() }

// bookmark is the sort key of the last row of a page. The client gets it as nextAfter, and sends it
// back as after. Unlike a row number it stays right when earlier rows disappear.
type bookmark struct {
	Order   string   `json:"o"` // the listing and its order
	Number  int64    `json:"n,omitempty"`
	Strings []string `json:"s"`
}

func (b bookmark) String() string {
	text, _ := json.Marshal(b) //nolint:errcheck // strings and numbers always marshal
	return base64.RawURLEncoding.EncodeToString(text)
}

// parseBookmark accepts only a bookmark of the given order, which has n strings.
func parseBookmark(text, order string, n int) (b bookmark, err error) {
	raw, err := base64.RawURLEncoding.DecodeString(text)
	if err != nil || json.Unmarshal(raw, &b) != nil || b.Order != order || len(b.Strings) != n {
		return b, engine.Refuse(engine.CodeBadRequest, "after is not a nextAfter of this listing in this order")
	}
	return b, nil
}
