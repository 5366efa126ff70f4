package state

import (
	"iter"

	"queend"
)

// PartitionIndex finds partition numbers by the hash of a name or UUID. It holds no pointers, so
// the garbage collector does not scan it, and the caller compares each candidate with the key. The
// hash must have a secret seed, or clients could choose names that collide.
//
// It is an open-addressing table with linear probing. An entry contains the hash bits that decide
// its slot, so growing the table is one sequential pass, which takes about ten milliseconds for a
// million entries.
//
// Invariants: at most four fifths of the slots are used, and there is no free slot between an
// entry and its home slot.
type PartitionIndex struct {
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
func (x *PartitionIndex) add(hash uint64, id queend.PartitionID) {
	if 5*(x.count+1) > 4*len(x.slots) {
		x.resize(max(indexMin, len(x.slots)+len(x.slots)/2))
	}
	x.insert(hash>>indexNumberBits<<indexNumberBits | uint64(id))
	x.count++
}

// remove removes a partition that was added under a hash, if there is one.
func (x *PartitionIndex) remove(hash uint64, id queend.PartitionID) {
	if x.count == 0 {
		return
	}
	entry := hash>>indexNumberBits<<indexNumberBits | uint64(id)
	at := x.home(entry)
	for x.slots[at] != entry {
		if x.slots[at] == 0 {
			return
		}
		at = x.after(at)
	}
	x.close(at)
	if x.count--; x.count < len(x.slots)/8 && len(x.slots) > indexMin {
		x.resize(max(indexMin, 2*x.count))
	}
}

// all yields the partitions added under a hash, and possibly some others.
func (x *PartitionIndex) all(hash uint64) iter.Seq[queend.PartitionID] {
	return func(yield func(queend.PartitionID) bool) {
		if x.count == 0 {
			return
		}
		for at := x.home(hash); x.slots[at] != 0; at = x.after(at) {
			if entry := x.slots[at]; entry>>indexNumberBits == hash>>indexNumberBits {
				if !yield(queend.PartitionID(entry & uint64(maxPartitionID))) {
					return
				}
			}
		}
	}
}

// Len counts the entries.
func (x *PartitionIndex) Len() int { return x.count }

// home returns the slot of an entry if there is no collision. It rises with the hash.
func (x *PartitionIndex) home(entry uint64) int {
	return int(entry >> indexNumberBits * uint64(len(x.slots)) >> indexHashBits)
}

func (x *PartitionIndex) after(at int) int {
	if at++; at == len(x.slots) {
		return 0
	}
	return at
}

func (x *PartitionIndex) insert(entry uint64) {
	at := x.home(entry)
	for x.slots[at] != 0 {
		at = x.after(at)
	}
	x.slots[at] = entry
}

func (x *PartitionIndex) resize(n int) {
	old := x.slots
	x.slots = make([]uint64, n)
	for _, entry := range old {
		if entry != 0 {
			x.insert(entry)
		}
	}
}

// close frees a slot, and moves back the entries that a search would otherwise miss.
func (x *PartitionIndex) close(free int) {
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
func (x *PartitionIndex) distance(from, to int) int {
	if to < from {
		to += len(x.slots)
	}
	return to - from
}
