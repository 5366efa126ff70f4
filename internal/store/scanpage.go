package store

import (
	"context"
	"math"

	"queend/internal/membudget"
)

// Page selects a part of a listing. The zero value selects all of it.
type Page struct {
	Offset int // rows to skip
	Limit  int // the most rows to return; 0: no limit
}

// PageEnd returns the index of the first row after a page.
func PageEnd(p Page) int {
	if p.Limit <= 0 {
		return math.MaxInt
	}
	return max(p.Offset, 0) + min(p.Limit, math.MaxInt-max(p.Offset, 0))
}

// Within returns the rows of a page.
func Within[T any](all []T, p Page) []T {
	return all[min(max(p.Offset, 0), len(all)):min(PageEnd(p), len(all))]
}

// PageBudget ends a page of messages, dead letters or traces early when it gets too large.
type PageBudget struct {
	payload, other int64 // remaining bytes
	started        bool
	memory         *membudget.Share
}

// NewPageBudget returns a budget that also keeps the request charged for its rows, after ReadEach has let go of them.
func (s *Scanner) NewPageBudget(ctx context.Context) PageBudget {
	return PageBudget{payload: s.engine.Config.PopMaxBytes, other: MaxPageOtherBytes, memory: membudget.From(ctx)}
}

// Fits charges a row to the budget, and reports whether it fits. The first row always does.
func (p *PageBudget) Fits(payload, other int) bool {
	p.payload -= int64(payload)
	p.other -= int64(other)
	p.memory.Add(2 * int64(payload+other))
	first := !p.started
	p.started = true
	return first || p.payload >= 0 && p.other >= 0
}
