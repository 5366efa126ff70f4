package broker

import "math"

// Page chooses a part of a listing. The zero value is all of it.
type Page struct {
	Offset int // rows that are skipped
	Limit  int // rows at most; 0: no limit
}

// pageEnd is the number of rows up to the end of the page.
func pageEnd(p Page) int {
	if p.Limit <= 0 {
		return math.MaxInt
	}
	return max(p.Offset, 0) + min(p.Limit, math.MaxInt-max(p.Offset, 0))
}

// within returns the rows of a page.
func within[T any](all []T, p Page) []T {
	return all[min(max(p.Offset, 0), len(all)):min(pageEnd(p), len(all))]
}

// pageBudget ends a page of messages, dead letters or traces early when it gets too large.
type pageBudget struct {
	payload, other int64 // bytes that are left
	started        bool
}

func (s *scanner) newPageBudget() pageBudget {
	return pageBudget{payload: s.cfg.PopMaxBytes, other: maxPageOtherBytes}
}

// fits charges a row and reports whether the page takes it. The first one always fits.
func (p *pageBudget) fits(payload, other int) bool {
	p.payload -= int64(payload)
	p.other -= int64(other)
	first := !p.started
	p.started = true
	return first || p.payload >= 0 && p.other >= 0
}
