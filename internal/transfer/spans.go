package transfer

import (
	"cmp"
	"slices"
	"sort"
)

// span maps count consecutive offsets from source in the export to target in the
// importing broker.
type span struct{ source, target, count int64 }

// spans is the offset mapping of one partition. Both source and target ascend.
type spans []span

// mergeLast merges the last span into the previous one if it continues it. It drops
// the last span if it goes backwards, as it does for a duplicate of an earlier
// message.
func (s spans) mergeLast() spans {
	if len(s) < 2 {
		return s
	}
	last, before := s[len(s)-1], &s[len(s)-2]
	end := before.target + before.count
	switch {
	case last.target < end || last.source < before.source+before.count:
		return s[:len(s)-1]
	case last.target == end && last.source == before.source+before.count:
		before.count++
		return s[:len(s)-1]
	}
	return s
}

// translate returns the new offset of an exported message, or nil if it was not
// imported.
func (s spans) translate(source int64) *int64 {
	i, found := slices.BinarySearchFunc(s, source,
		func(x span, source int64) int { return cmp.Compare(x.source, source) })
	if !found {
		i--
	}
	if i < 0 || source >= s[i].source+s[i].count {
		return nil
	}
	return new(s[i].target + source - s[i].source)
}

// translateRanges returns the new offsets of the imported messages in some ranges of a first and a last offset.
func (s spans) translateRanges(ranges [][2]int64) (all [][2]int64) {
	for _, r := range ranges {
		i := sort.Search(len(s), func(i int) bool { return s[i].source+s[i].count > r[0] })
		for ; i < len(s) && s[i].source <= r[1]; i++ {
			x, shift := s[i], s[i].target-s[i].source
			all = append(all, [2]int64{max(r[0], x.source) + shift, min(r[1], x.source+x.count-1) + shift})
		}
	}
	return all
}

// hasTarget reports whether an exported message has an offset in the importing broker.
func (s spans) hasTarget(offset int64) bool {
	return slices.ContainsFunc(s, func(x span) bool { return x.target <= offset && offset < x.target+x.count })
}

// before returns the spans of the messages that precede an exported offset.
func (s spans) before(source int64) (done spans) {
	for _, x := range s {
		if x.source < source {
			done = append(done, span{x.source, x.target, min(x.count, source-x.source)})
		}
	}
	return done
}
