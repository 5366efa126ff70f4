package inspect

import (
	"math/rand/v2"
	"slices"
	"testing"
	"unicode/utf8"
)

func TestFirstRowsAddsUpTheRowsOfOnePage(t *testing.T) {
	type row struct{ key, offers int }
	random := rand.New(rand.NewPCG(1, 2))
	for range 200 {
		page := newFirstRows(1+random.IntN(20), func(x, y *row) bool { return x.key < y.key })
		page.after = &row{key: random.IntN(10)}
		var offers [30]int
		for range random.IntN(100) {
			key := random.IntN(len(offers))
			if offers[key]++; page.offer(&row{key: key}) != nil {
				page.offer(&row{key: key}).offers++
			}
		}
		var want, got []row
		for key, n := range offers {
			if n > 0 && key > page.after.key {
				want = append(want, row{key, n})
			}
		}
		for _, r := range page.rows() {
			got = append(got, *r)
		}
		if !slices.Equal(got, want[:min(len(want), page.limit)]) || page.more != (len(want) > page.limit) {
			t.Fatalf("%v and more %v, want %d of %v", got, page.more, page.limit, want)
		}
	}
}

func FuzzBookmark(f *testing.F) {
	f.Add("eyJvIjoibGFnIn0", int64(-3))
	f.Add("ü\"&=", int64(1)<<62)
	f.Fuzz(func(t *testing.T, text string, n int64) {
		if b, err := parseBookmark(text, "lag", 1); err == nil && len(b.Strings) != 1 {
			t.Errorf("accepted %+v", b)
		}
		b, err := parseBookmark(bookmark{"lag", n, []string{text}}.String(), "lag", 1)
		if err != nil || b.Number != n || utf8.ValidString(text) && b.Strings[0] != text {
			t.Errorf("%+v, %v", b, err)
		}
	})
}
