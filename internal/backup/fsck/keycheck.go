package fsck

import (
	"math"

	"queend"
	"queend/index"
	"queend/internal/disk/encryption"
	"queend/internal/state"
	"queend/internal/store"
	"queend/segment"
)

// The code in keycheck*.go finds out which encryption keys the stored data needs. Envelopes do not name their key, so
// it decrypts them. [KeyScan.All] reads everything, for an operator who wants to destroy a key. A start has less time:
// [KeyChecker.Check] reads a sample, and logs what it has left out.

// Tally counts things, and describes the first for an operator.
type Tally struct {
	Count int64  `json:"count"`
	First string `json:"first,omitempty"`
}

// Add counts one more.
func (t *Tally) Add(describe func() string) {
	if t.Count == 0 {
		t.First = describe()
	}
	t.Count++
}

// KeyReport counts encrypted values by the key that they need.
type KeyReport struct {
	ByKey []Tally // in the order of the keyring
	// No key decrypts the values in Missing and Doubtful. The latter must not prevent a start: a client may have
	// encrypted them, or they were set aside for that very reason.
	Missing, Doubtful Tally
	Unread            Tally // the reads that have failed
}

// KeyScan decrypts the data of a state that does not change meanwhile.
type KeyScan struct {
	State *state.State
	Keys  *encryption.Keyring
	// Open calls fn with the reader of a segment file or an object.
	Open func(id queend.FileID, fn func(*segment.Reader) error) error

	report KeyReport
	budget int64 // the bytes that may still be examined
}

// All examines every stored value.
func (s *KeyScan) All() KeyReport {
	s.begin(math.MaxInt64)
	s.walk()
	return s.report
}

func (s *KeyScan) begin(budget int64) {
	s.report, s.budget = KeyReport{ByKey: make([]Tally, s.Keys.Len())}, budget
}

// charge takes an item off the budget. Even an empty one costs time.
func (s *KeyScan) charge(bytes int) { s.budget -= int64(bytes) + 4<<10 }

func (s *KeyScan) spent() bool { return s.budget < 0 }

// walk examines values until the budget is spent. It opens each file once, because an object must be downloaded.
func (s *KeyScan) walk() {
	for row := range s.State.Rows.From(state.Key{}) {
		if s.spent() {
			return
		}
		s.row(&row)
	}
	s.progressAnnotations()
	var files []queend.FileID
	stretches := map[queend.FileID][]stretch{}
	for p := range s.State.Partitions.All() {
		if s.spent() {
			return
		}
		if isHistory(p) {
			continue
		}
		s.cursors(p)
		s.tail(p, max(p.Start, p.Flushed), p.End)
		for _, x := range stretchesOf(p, p.Start, p.End) {
			if stretches[x.run.File] == nil {
				files = append(files, x.run.File)
			}
			stretches[x.run.File] = append(stretches[x.run.File], x)
			s.charge(0)
		}
	}
	for _, id := range files {
		s.read(id, stretches[id]...)
	}
}

// isHistory reports whether a partition holds the history of the metrics, in which nothing is encrypted.
func isHistory(p *state.Partition) bool {
	return p.Queue.Name == state.HistoryQueue && p.Queue.OutcomeOwner() == 0
}

// stretch is the messages [from, end) of a run.
type stretch struct {
	partition *state.Partition
	run       index.Run
	from, end queend.Offset
}

// stretchesOf returns the flushed messages among the retained ones in [from, end).
func stretchesOf(p *state.Partition, from, end queend.Offset) (all []stretch) {
	end = min(end, p.Flushed)
	if from >= end {
		return nil
	}
	for _, run := range p.Stored().Overlapping(from, end-1) {
		if from < end { // a local run may overlap the cold ones
			all = append(all, stretch{p, run, from, min(run.Last+1, end)})
		}
		from = run.Last + 1
	}
	return all
}

// The bounds of one read.
const (
	readMessages = 1000
	readBytes    = 256 << 10
)

// next reads the first few messages of the stretch.
func (x *stretch) next(r *segment.Reader) ([]segment.Message, error) {
	entry := store.EntryOf(x.partition.Queue.ID, x.partition.ID, &x.run)
	return r.Messages(entry, x.from, int(min(x.end-x.from, readMessages)), readBytes)
}

// read examines some stretches of one file.
func (s *KeyScan) read(file queend.FileID, stretches ...stretch) {
	if s.spent() {
		return
	}
	s.noteUnread(s.Open(file, func(r *segment.Reader) error {
		for _, x := range stretches {
			for x.from < x.end && !s.spent() {
				messages, err := x.next(r)
				if err != nil {
					return err
				}
				for i := range messages {
					s.message(x.partition, &messages[i])
				}
				x.from += queend.Offset(len(messages))
			}
		}
		return nil
	}))
}

// tail examines the messages in [from, end), if the first is in the tail.
func (s *KeyScan) tail(p *state.Partition, from, end queend.Offset) {
	for m := range p.CurrentTail().Messages(from) {
		if m.Offset >= end || s.spent() {
			return
		}
		s.message(p, &m)
	}
}

func (s *KeyScan) noteUnread(err error) {
	if err != nil {
		s.report.Unread.Add(err.Error)
	}
}
