package log

import (
	"hash/crc32"
	"slices"
	"sort"
	"sync"

	"queend"
)

// spanBytes is the size limit of a span of several records.
const spanBytes = 64 << 10

// span is a range of one segment file that ReadFrom reads and verifies at once. It consists of
// whole entries, which carry their own checksums, or is a part of one large group. A part begins
// and ends with a record, and its checksum is kept here, so that the rest of the group need not be
// read.
type span struct {
	first, last         queend.LSN
	generation, segment uint64
	offset, length      int64
	part                bool
	sum                 uint32 // CRC-32C of a part
}

// spanIndex finds the span that holds a record. Its lock is never held during I/O.
type spanIndex struct {
	mu    sync.Mutex
	spans []span // consecutive in LSN
}

// add indexes a verified or just written group, which lies in the segment with this index.
func (x *spanIndex) add(g Group, segment uint64) {
	s := span{first: g.First, last: g.Last, generation: g.Generation, segment: segment, offset: g.Offset, length: g.length}
	if s.length <= spanBytes || s.first == s.last {
		x.push(s)
		return
	}
	body := g.body
	s.part, s.offset, s.length = true, g.Offset+g.length-int64(len(body)), 0
	finish := func(last queend.LSN) {
		s.last, s.sum = last, crc32.Checksum(body[:s.length], castagnoli)
		x.push(s)
		body = body[s.length:]
		s.first, s.offset, s.length = last+1, s.offset+s.length, 0
	}
	for lsn, rec := range g.Records() {
		size := entrySize(rec) // a record is framed like an entry
		if s.length > 0 && s.length+size > spanBytes {
			finish(lsn - 1)
		}
		s.length += size
	}
	finish(g.Last)
}

// push appends s, or extends the last span by it.
func (x *spanIndex) push(s span) {
	x.mu.Lock()
	defer x.mu.Unlock()
	// The groups that Open copies to a new generation supersede their originals.
	for len(x.spans) > 0 && x.spans[len(x.spans)-1].first >= s.first {
		x.spans = x.spans[:len(x.spans)-1]
	}
	if len(x.spans) > 0 {
		p := &x.spans[len(x.spans)-1]
		if !p.part && !s.part && p.generation == s.generation && p.segment == s.segment && p.length+s.length <= spanBytes {
			p.last, p.length = s.last, p.length+s.length
			return
		}
		p.last = s.first - 1
	}
	x.spans = append(x.spans, s)
}

// find returns the span that holds lsn.
func (x *spanIndex) find(lsn queend.LSN) (span, bool) {
	x.mu.Lock()
	defer x.mu.Unlock()
	i := sort.Search(len(x.spans), func(i int) bool { return x.spans[i].last >= lsn })
	if i == len(x.spans) || x.spans[i].first > lsn {
		return span{}, false
	}
	return x.spans[i], true
}

// drop forgets the spans of a generation and of all earlier ones.
func (x *spanIndex) drop(generation uint64) {
	x.mu.Lock()
	defer x.mu.Unlock()
	n := sort.Search(len(x.spans), func(i int) bool { return x.spans[i].generation > generation })
	x.spans = slices.Delete(x.spans, 0, n)
}
