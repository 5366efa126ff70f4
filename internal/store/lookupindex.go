package store

import (
	"queend"
	"queend/dedup"
	"queend/internal/state"
)

// indexRead is a lookup of one hash in the files of the dedup index.
type indexRead struct {
	queue *indexedQueue
	// below is the first offset of the partition's tail when the read was noted. The result may
	// lack ids from there on, which were flushed later.
	below      queend.Offset
	candidates []dedup.Candidate
	done       bool
}

// inIndex is inRuns for a queue that the dedup index covers.
func (l *IDLookup) inIndex(q *indexedQueue, p *state.Partition, w *wanted, lo, hi queend.Offset) (m Match, ready bool) {
	hash := dedup.Hash(p.ID, w.hash)
	if !q.index.MayHold(hash) {
		return m, true
	}
	key := indexKey{p.ID, hash}
	read := l.indexReads[key]
	if read == nil || read.queue != q {
		noteRead(&l.indexReads, key, &indexRead{queue: q, below: p.Flushed})
		l.indexPending = append(l.indexPending, key)
		return m, false
	}
	if !read.done {
		return m, false
	}
	if m, ready = l.atCandidates(p, w, read.candidates, lo, min(hi, read.below-1)); !ready || m.Found || hi < read.below {
		return m, ready
	}
	return l.inRuns(p, p.Runs(), w, max(lo, read.below), hi)
}

// indexKey identifies an indexRead.
type indexKey struct {
	partition queend.PartitionID
	hash      uint64
}

// atCandidates compares the ids at the candidates in [lo, hi], and returns the lowest match.
func (l *IDLookup) atCandidates(p *state.Partition, w *wanted, candidates []dedup.Candidate, lo, hi queend.Offset) (m Match, ready bool) {
	ready = true
	if len(candidates) == 0 {
		return m, true
	}
	runs := p.Runs()
	first := runs.SinceTime(w.since)
	if first == len(runs) {
		return m, true
	}
	for _, c := range candidates {
		for off := range c.In(max(lo, runs[first].First), hi) {
			ids, i, ok := l.chunk(p, &runs[runs.At(off)], off)
			ready = ready && ok
			if !ok || ids.Time(i) < w.since || m.Found && m.Offset < off {
				continue
			}
			if ids.Find(w.txn, i, i+1) == i {
				m = Match{true, off, ids.ID(i)}
			}
		}
	}
	return m, ready
}

// loadIndexReads does the noted reads of the dedup index. If one fails, the index is given up, and
// the next round searches the runs.
func (l *IDLookup) loadIndexReads() {
	for _, key := range l.indexPending {
		read := l.indexReads[key]
		var err error
		read.candidates, err = read.queue.index.Find(nil, key.hash)
		read.done = err == nil
		l.store.IDIndex.fail(l.job, read.queue.index, err)
	}
	l.indexPending = l.indexPending[:0]
}

// maxCachedReads bounds the hashes of LoadCached. Each reads at most one page of every generation.
const maxCachedReads = 100

// LoadCached is Load for a caller that must not wait. It settles only false positives of the dedup
// index whose pages are in the system's cache, and reports whether nothing else was to be read. A
// batch of new ids often has one. The caller must not hold the lock.
func (l *IDLookup) LoadCached() bool {
	if len(l.indexPending) > maxCachedReads {
		return false
	}
	for _, key := range l.indexPending {
		read := l.indexReads[key]
		if !read.queue.index.RulesOut(key.hash) {
			return false
		}
		read.done = true
	}
	l.indexPending = l.indexPending[:0]
	return !l.Pending()
}
