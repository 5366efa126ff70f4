package log

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"queend"
)

// Recovery reports what Open found and repaired.
type Recovery struct {
	First, Last queend.LSN // range of the log; First is Last+1 if it is empty
	Records     int        // records replayed
	Clean       bool       // the log had been closed cleanly
	Copied      int        // records rewritten because nothing proved them durable
	Cut         int64      // bytes of a torn tail moved to quarantine
	CutFile     string     // the quarantine file with the first of them, if any
	Dropped     int        // generations at the end that held no valid group, and were removed
}

// boot is the state of recovery in Open: it replays the log and repairs a torn tail.
//
// A torn write and damage look alike, so recovery tells them apart by proof of durability. Each
// group header records the highest LSN that was synced when it was written. The clean-shutdown
// mark, Config.Proven and the LSN that replay starts after are proof too. Invalid bytes are damage
// if any proof covers the LSN expected there, even a group that lies after them, or if they are
// not in the newest generation. Otherwise they are a torn tail. No later group vouches for the
// last one, so after a crash, damage to that group is taken for a torn write.
type boot struct {
	c        Config
	files    files
	spans    *spanIndex // may be nil
	after    queend.LSN
	replay   func(queend.LSN, []byte) error
	chain    *chain
	proven   queend.LSN // the highest LSN proven durable
	unproven []Group    // groups above proven, without bodies; all in the last generation
	cutFrom  *walker    // positioned at the start of the torn tail, or nil
	newest   Group      // the last group read, without its body
	rec      Recovery
}

// errTail stops the walk at a torn tail.
var errTail = errors.New("tail")

// run replays the log and then cuts off a torn tail.
func (b *boot) run() error {
	chain, err := readChain(b.c.Dir)
	if err != nil {
		return err
	}
	b.chain = chain
	b.rec.Clean = chain.clean
	b.proven = max(b.after, b.c.Proven, chain.mark)
	for _, g := range chain.gens {
		b.proven = max(b.proven, g.durable)
	}
	if err := b.checkBegin(); err != nil {
		return err
	}
	next, err := chain.follow(b.visit, b.broken)
	if err != nil && err != errTail {
		return err
	}
	if len(chain.gens) == 0 {
		next = b.after + 1
	}
	b.rec.Last = next - 1
	if err := b.checkEnd(); err != nil {
		return err
	}
	b.rec.First = next
	if len(chain.gens) > 0 {
		b.rec.First = chain.gens[0].first
	}
	if b.c.Check != nil {
		if err := b.c.Check(); err != nil {
			return err
		}
	}
	// Nothing on disk has been changed before this point.
	if err := b.files.mkdirAll(b.c.Dir); err != nil {
		return err
	}
	if err := b.removeLeftovers(); err != nil {
		return err
	}
	return b.cut()
}

// checkBegin returns an error if the start of the log is missing.
func (b *boot) checkBegin() error {
	if len(b.chain.gens) == 0 {
		if b.proven > 0 {
			return &Damage{File: b.c.Dir, Reason: fmt.Sprintf("no generation is left, but LSN %d was durable", b.proven)}
		}
		return nil
	}
	g := b.chain.gens[0]
	if g.bad == nil && g.first > b.after+1 {
		return newWalker(g).damage("log begins with LSN %d, replay needs %d", g.first, b.after+1)
	}
	return nil
}

// checkEnd returns an error if the log ends before an LSN that is proven durable.
func (b *boot) checkEnd() error {
	if b.rec.Last >= b.proven || len(b.chain.gens) == 0 {
		return nil
	}
	g := b.chain.gens[len(b.chain.gens)-1]
	d := newWalker(g).damage("log ends with LSN %d, but %d was durable", b.rec.Last, b.proven)
	if b.newest.Generation == g.number {
		d.File, d.Offset = b.newest.File, b.newest.Offset+b.newest.length
	} else if g.bad == nil {
		d.Offset = startEntry
	}
	return d
}

// visit notes the durable LSN in a group's header and replays its records.
func (b *boot) visit(g Group) error {
	b.proven = max(b.proven, g.Durable)
	b.newest = g
	b.newest.body = nil
	for len(b.unproven) > 0 && b.unproven[0].Last <= b.proven {
		b.unproven = b.unproven[1:]
	}
	if g.Last > b.proven {
		kept := g
		kept.body = nil
		b.unproven = append(b.unproven, kept)
	}
	if b.spans != nil && (g.Last > b.after || b.c.ReadableWhole) {
		segment, _ := parseNumber(filepath.Base(g.File))
		b.spans.add(g, segment)
	}
	if g.Last <= b.after {
		return nil
	}
	for lsn, rec := range g.Records() {
		if lsn <= b.after {
			continue
		}
		b.rec.Records++
		if err := b.replay(lsn, append(make([]byte, 0, len(rec)), rec...)); err != nil {
			return fmt.Errorf("replay LSN %d: %w", lsn, err)
		}
	}
	return nil
}

// broken classifies invalid bytes (see boot). It returns d for damage and errTail for a torn tail.
func (b *boot) broken(i int, w *walker, d *Damage) error {
	if d.certain || i < len(b.chain.gens)-1 || b.proven >= w.expect {
		return d
	}
	place := *w
	later, err := w.durableLater()
	if err != nil {
		return err
	}
	if later >= place.expect {
		return d
	}
	b.cutFrom = &place
	return errTail
}

// removeLeftovers deletes the spares and anything that a crash left half created or half dropped.
func (b *boot) removeLeftovers() error {
	names, err := os.ReadDir(b.c.Dir)
	if err != nil {
		return err
	}
	for _, name := range names {
		base, tmp := strings.CutSuffix(name.Name(), tmpSuffix)
		if !tmp {
			base, _ = strings.CutSuffix(name.Name(), droppedSuffix)
		}
		_, ok := parseNumber(base)
		if name.Name() != spareDir && (base == name.Name() || !ok && base != markName) {
			continue
		}
		if err := b.files.removeAll(b.path(name.Name())); err != nil {
			return err
		}
	}
	return nil
}

// newGeneration starts the generation for new records and copies the unproven groups into it. They
// may exist only in the page cache, and after a failed sync, syncing again proves nothing.
func (b *boot) newGeneration(l *Log) (*generationWriter, error) {
	number := uint64(1)
	for _, g := range slices.Concat(b.chain.gens, b.chain.hollow) {
		number = max(number, g.number+1)
	}
	return l.createGeneration(number, b.first(), b.proven, func(w *generationWriter) error {
		for _, g := range b.unproven {
			if err := b.copyGroup(w, g); err != nil {
				return fmt.Errorf("copy %s: entry at byte %d: %w", g.File, g.Offset, err)
			}
		}
		return nil
	})
}

// first returns the first LSN of the new generation.
func (b *boot) first() queend.LSN {
	if len(b.unproven) > 0 {
		return b.unproven[0].First
	}
	return b.rec.Last + 1
}

// copyGroup reads g from its file again and writes its records to w.
func (b *boot) copyGroup(w *generationWriter, g Group) error {
	f, err := os.Open(g.File)
	if err != nil {
		return err
	}
	defer f.Close()
	data := make([]byte, g.length)
	if _, err := f.ReadAt(data, g.Offset); err != nil {
		return err
	}
	entry, _, err := frameEntry(data)
	if err != nil {
		return err
	}
	if _, g.body, err = decodeGroup(entry); err != nil {
		return err
	}
	var recs [][]byte
	for _, rec := range g.Records() {
		recs = append(recs, rec)
	}
	b.rec.Copied += len(recs)
	return w.copy(g.First, b.proven, recs)
}
