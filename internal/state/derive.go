package state

import "queend/index"

// Derive builds what checkpoints leave out: the indexes and sums of partitions, and the counts of their runs. It passes
// a view of each partition to visit, because every further walk over millions of them would lengthen the start. visit
// must not use those indexes. An error means that a checkpoint had a malformed record.
func (s *State) Derive(visit func(*Partition)) error {
	s.resetDerived()
	var indexes indexFiller
	defer indexes.finish()
	var file *index.File // neighbours mostly share one
	for p := range s.Partitions.AllViews() {
		s.Objects.count(p.Cold(), 1)
		for i := range p.Runs() {
			if id := p.Runs()[i].File; file == nil || file.ID != id {
				file = s.Catalog.Files[id]
			}
			if file != nil {
				file.Runs++
			}
		}
		if p.Listed {
			indexes.add(&p.Queue.ByName, s.hashName(p.Name), p.ID)
			indexes.add(&s.publicIDs, s.hashID(p.UUID), p.ID)
		}
		if p.isCopy && p.Finished() {
			p.addToSums(1)
		} else if p.Listed {
			p.Queue.busy.add(p.ID)
		}
		if p.isCopy && p.fragmented() {
			page, bit := s.Partitions.pageOf(p.ID)
			page.fragmented |= bit
		}
		visit(p)
	}
	s.underived = false
	return s.Partitions.malformed
}

func (s *State) resetDerived() {
	for _, f := range s.Catalog.Files {
		f.Runs = 0
	}
	for o := range s.Objects.All() {
		o.Runs, o.LiveBytes = 0, 0
	}
	s.Objects.Runs, s.Objects.LiveBytes = 0, 0
	s.publicIDs.reset(s.Partitions.count)
	for _, q := range s.Queues {
		q.ByName.reset(q.partitions.count)
		q.busy, q.Finished = idSet{}, Sums{}
	}
	for _, g := range s.Groups {
		g.Finished = GroupSums{}
	}
}
