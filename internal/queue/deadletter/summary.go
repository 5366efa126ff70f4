package deadletter

import (
	"cmp"
	"context"
	"maps"
	"slices"

	"github.com/cespare/xxhash/v2"

	"queend"
	"queend/internal/engine"
	"queend/internal/queue/delivery"
	"queend/internal/state"
	"queend/internal/store"
)

// maxSampleBytes is how much of an error a summary shows.
const maxSampleBytes = 4 << 10

// Summary has the errors of some dead letters.
type Summary struct {
	Total, Examined int // dead letters
	Partitions      int // of those that were examined
	Kinds           int // how many signatures those have
	Errors          []ErrorKind
}

// ErrorKind stands for the dead letters whose errors have one pattern.
type ErrorKind struct {
	Signature      uint64
	Pattern, Error string // of the newest
	Newest         queend.ID
	Count          int
	First, Last    int64
	Groups         map[string]bool

	newest *state.DeadLetter
}

// Summarize groups the matches of a query by their errors, and returns the query.Limit most frequent of those. It
// examines all matches, or the newest ones if sample is above 0.
func (svc *Service) Summarize(ctx context.Context, query DeadLetterQuery, sample int) (sum Summary, err error) {
	selection, err := svc.selectDeadLetters(ctx, &query)
	if err != nil {
		return sum, err
	}
	newest, total := selection.page(sample, 0)
	batches := selection.Batches()
	if sample > 0 {
		slices.Reverse(newest)
		batches = slices.Chunk(newest, store.BulkScanStep)
	}
	kinds, partitions := map[uint64]*ErrorKind{}, map[queend.PartitionID]bool{}
	for some := range batches {
		if err := svc.sign(ctx, some); err != nil {
			return sum, err
		}
		svc.engine.Locked(func() {
			for _, dl := range some {
				if dl.Signature != 0 { // or it was removed before it was read
					countLetter(kinds, dl)
					partitions[dl.Partition] = true
					sum.Examined++
				}
			}
		})
	}
	sum.Total, sum.Partitions, sum.Kinds = total, len(partitions), len(kinds)
	sum.Errors, err = svc.mostFrequent(ctx, kinds, query.Limit)
	return sum, cmp.Or(err, svc.engine.AwaitAll(ctx))
}

// countLetter adds a dead letter that is newer than those before it. The caller holds the lock.
func countLetter(kinds map[uint64]*ErrorKind, dl *state.DeadLetter) {
	kind := kinds[dl.Signature]
	if kind == nil {
		kind = &ErrorKind{Signature: dl.Signature, First: dl.FailedAt, Groups: map[string]bool{}}
		kinds[dl.Signature] = kind
	}
	kind.Count++
	kind.newest, kind.Last, kind.Groups[dl.Group] = dl, dl.FailedAt, true
}

// mostFrequent returns up to limit kinds, with their texts. It leaves one out whose newest dead letter has just gone.
func (svc *Service) mostFrequent(
	ctx context.Context, kinds map[uint64]*ErrorKind, limit int,
) (top []ErrorKind, err error) {
	sorted := slices.SortedFunc(maps.Values(kinds), func(a, b *ErrorKind) int {
		return cmp.Or(cmp.Compare(b.Count, a.Count), cmp.Compare(b.Last, a.Last), cmp.Compare(a.Signature, b.Signature))
	})
	var samples []*state.DeadLetter
	byID := map[queend.ID]*ErrorKind{}
	for _, kind := range sorted[:min(len(sorted), limit)] {
		samples, byID[kind.newest.ID] = append(samples, kind.newest), kind
	}
	err = store.ReadEach(ctx, svc.scanner, samples, svc.storedDeadLetter, func(d DeadLetter) bool {
		kind := byID[d.ID]
		kind.Newest, kind.Pattern = d.ID, svc.patternOf(&d)
		kind.Error = delivery.Shorten(svc.engine.Keys.DecryptText(d.Error), maxSampleBytes)
		top = append(top, *kind)
		return true
	})
	return top, err
}

// patternOf includes the last error of a worker, because the broker's own is the same for all causes.
func (svc *Service) patternOf(d *DeadLetter) string {
	pattern := PatternOf(svc.engine.Keys.DecryptText(d.Error))
	if d.LastError != "" {
		pattern += ": " + PatternOf(svc.engine.Keys.DecryptText(d.LastError))
	}
	return pattern
}

// sign gives dead letters their signatures. Memory keeps those, so each error is read once.
func (svc *Service) sign(ctx context.Context, some []*state.DeadLetter) error {
	if ctx.Err() != nil {
		return engine.ErrReadDeadline
	}
	var unsigned []*state.DeadLetter
	svc.engine.Locked(func() {
		unsigned = slices.DeleteFunc(slices.Clone(some), func(dl *state.DeadLetter) bool { return dl.Signature != 0 })
	})
	signatures := map[queend.ID]uint64{}
	err := store.ReadEach(ctx, svc.scanner, unsigned, svc.storedDeadLetter, func(d DeadLetter) bool {
		signatures[d.ID] = max(xxhash.Sum64String(svc.patternOf(&d)), 1)
		return true
	})
	svc.engine.Locked(func() {
		for _, dl := range unsigned {
			dl.Signature = cmp.Or(dl.Signature, signatures[dl.ID])
		}
	})
	return err
}

// keepBySignature keeps the dead letters with a signature, or all if that is 0.
func (svc *Service) keepBySignature(
	ctx context.Context, some []*state.DeadLetter, signature uint64,
) ([]*state.DeadLetter, error) {
	if signature == 0 {
		return some, nil
	}
	err := svc.sign(ctx, some)
	svc.engine.Locked(func() {
		some = slices.DeleteFunc(some, func(dl *state.DeadLetter) bool { return dl.Signature != signature })
	})
	return some, err
}
