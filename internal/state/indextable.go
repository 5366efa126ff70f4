package state

import "queend"

// indexTable is a part of a PartitionIndex: an open-addressing table with linear probing. An entry contains the hash
// bits that decide its slot, so growing the table is one sequential pass.
//
// Invariants: at most four fifths of the slots are used, and there is no free slot between an
// entry and its home slot.
type indexTable struct {
	slots []uint64 // the upper bits of the hash, then the number; 0 if free
	count int
}

const (
	indexNumberBits = 40
	indexHashBits   = 64 - indexNumberBits

	// maxPartitionID is the highest partition number. Creating a thousand partitions a second
	// would reach it in 34 years.
	maxPartitionID queend.PartitionID = 1<<indexNumberBits - 1

	indexMin = 8 // the smallest table
)

// add adds a partition under a hash. It does not check for duplicates.
func (x *indexTable) add(hash uint64, id queend.PartitionID) {
	if 5*(x.count+1) > 4*len(x.slots) {
		x.resize(max(indexMin, len(x.slots)+len(x.slots)/4))
	}
	x.insert(hash>>indexNumberBits<<indexNumberBits | uint64(id))
	x.count++
}

// remove removes a partition that was added under a hash, if there is one.
func (x *indexTable) remove(hash uint64, id queend.PartitionID) (found bool) {
	if x.count == 0 {
		return false
	}
	entry := hash>>indexNumberBits<<indexNumberBits | uint64(id)
	at := x.home(entry)
	for x.slots[at] != entry {
		if x.slots[at] == 0 {
			return false
		}
		at = x.after(at)
	}
	x.close(at)
	x.count--
	if x.count < len(x.slots)/4 && len(x.slots) > indexMin {
		x.resize(max(indexMin, 2*x.count))
	}
	return true
}

// each passes the candidates for a hash to yield, and reports whether it wants more.
func (x *indexTable) each(hash uint64, yield func(queend.PartitionID) bool) bool {
	if x.count == 0 {
		return true
	}
	for at := x.home(hash); x.slots[at] != 0; at = x.after(at) {
		matches := x.slots[at]>>indexNumberBits == hash>>indexNumberBits
		if matches && !yield(queend.PartitionID(x.slots[at])&maxPartitionID) {
			return false
		}
	}
	return true
}

// home returns the slot of an entry if there is no collision. It rises with the hash.
func (x *indexTable) home(entry uint64) int {
	return int(entry >> indexNumberBits * uint64(len(x.slots)) >> indexHashBits)
}

func (x *indexTable) after(at int) int {
	at++
	if at == len(x.slots) {
		return 0
	}
	return at
}

func (x *indexTable) insert(entry uint64) {
	at := x.home(entry)
	for x.slots[at] != 0 {
		at = x.after(at)
	}
	x.slots[at] = entry
}

func (x *indexTable) resize(n int) {
	old := x.slots
	x.slots = make([]uint64, n)
	for _, entry := range old {
		if entry != 0 {
			x.insert(entry)
		}
	}
}

// close frees a slot, and moves back the entries that a search would otherwise miss.
func (x *indexTable) close(free int) {
	for at := x.after(free); x.slots[at] != 0; at = x.after(at) {
		// An entry may move to the free slot unless its home lies between that slot and here.
		home := x.home(x.slots[at])
		if behind := x.distance(free, home); behind == 0 || behind > x.distance(free, at) {
			x.slots[free], free = x.slots[at], at
		}
	}
	x.slots[free] = 0
}

// distance returns the number of probes from one slot to another.
func (x *indexTable) distance(from, to int) int {
	if to < from {
		to += len(x.slots)
	}
	return to - from
}
