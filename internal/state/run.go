package state

import (
	"bytes"
	"cmp"

	"queend"
	"queend/internal/disk/codec"
)

// RunKey identifies a Run.
type RunKey struct {
	Tenant queend.ID `dump:"tenant"`
	Queue  string    `dump:"queue"`
	ID     queend.ID `dump:"id"` // for a child, also the id of its job
}

func (k RunKey) key() Key { return Key{Tenant: k.Tenant, Space: k.Queue, Name: string(k.ID[:])} }

func (k RunKey) compare(other *RunKey) int {
	return cmp.Or(
		bytes.Compare(k.ID[:], other.ID[:]), cmp.Compare(k.Queue, other.Queue),
		bytes.Compare(k.Tenant[:], other.Tenant[:]),
	)
}

func runKeyOf(k Key) RunKey {
	key := RunKey{Tenant: k.Tenant, Queue: k.Space}
	copy(key.ID[:], k.Name)
	return key
}

// Run is what memory keeps of a job that has a journal or a parent (docs/rules/step-rules.md). It follows the job from
// message to timer and back, and is removed soon after the job and its descendants have ended.
type Run struct {
	RunKey
	QueueID queend.QueueID `dump:"queueId"`
	Group   queend.GroupID `dump:"group,omitzero"` // whose worker has written to the journal
	At      Address        `dump:"at"`             // of its last message, or zero; NoOffset after an import
	Home    string         `dump:"home"`           // see JobHome
	TxnID   string         `dump:"transactionId"`  // of its message or timer

	Journal Journal `dump:"journal"`

	// These only rise, also when the journal is emptied.
	Written       int64 `dump:"written,omitzero"` // the last sequence number of a worker
	Generation    int64 `dump:"generation,omitzero"`
	Events        int64 `dump:"events,omitzero"`
	Children      int64 `dump:"children,omitzero"`
	ChildrenEnded int64 `dump:"childrenEnded,omitzero"`

	// A suspended job wakes when Events or ChildrenEnded reaches one of these that is not 0.
	WakeEvents int64 `dump:"wakeEvents,omitzero"`
	WakeEnded  int64 `dump:"wakeEnded,omitzero"`
	// Hurried is the time of the last retry that has ended its sleeps and timeouts.
	Hurried int64 `dump:"hurried,omitzero"`
	// Unlinked is 0 unless the run was imported with children. Those from this number on are still to be linked to it.
	Unlinked int64 `dump:"unlinked,omitzero"`

	Parent Parent `dump:"parent,omitzero"`

	Scheduled    bool `dump:"scheduled,omitzero"`    // the job is a timer
	Reported     bool `dump:"reported,omitzero"`     // its end is in the journal of its parent
	Cancelled    bool `dump:"cancelled,omitzero"`    // so its children must be
	Confidential bool `dump:"confidential,omitzero"` // its journal has the result of a child in an encrypted queue
}

// Journal says where the entries of a run are, and how much of its limits they use (WF9).
type Journal struct {
	Last       Address `dump:"last"` // of the newest chunk; zero if there is none
	Length     int64   `dump:"length"`
	Steps      int64   `dump:"steps"`
	Children   int64   `dump:"children"`
	Bytes      int64   `dump:"bytes"`
	ChildBytes int64   `dump:"childBytes"`
}

// Parent is the link from a child to its parent, which has the same tenant. It is zero for any other run.
type Parent struct {
	Queue  string    `dump:"queue"`
	ID     queend.ID `dump:"id"`
	Number int64     `dump:"number"` // among its children
	Depth  int64     `dump:"depth"`  // 1 for a child of a job without a parent
}

// ParentKey returns the key of the parent of a child.
func (r *Run) ParentKey() RunKey { return RunKey{r.Tenant, r.Parent.Queue, r.Parent.ID} }

// wakePrefix keeps the timer of a suspended child apart from one that a user names after that job.
const wakePrefix = "wake:"

// TimerKey returns the key of the timer that a Scheduled job is. That is a delayed push until it has been a message.
func (r *Run) TimerKey() Key {
	key := Key{Tenant: r.Tenant, Space: r.Queue, Name: r.ID.String()}
	if r.At != (Address{}) {
		key.Name = wakePrefix + key.Name
	}
	return key
}

// HasParent reports whether the run is a child.
func (r *Run) HasParent() bool { return r.Parent.Number != 0 }

// HasJournal reports whether a worker must read the journal before it runs the job.
func (r *Run) HasJournal() bool { return r.Journal.Length > 0 || r.Generation > 0 }

// IsAwaited reports whether what a suspended job waits for has happened, apart from the time.
func (r *Run) IsAwaited() bool {
	hasEvent := r.WakeEvents != 0 && r.Events >= r.WakeEvents
	hasChildren := r.WakeEnded != 0 && r.ChildrenEnded >= r.WakeEnded
	return hasEvent || hasChildren
}

// A run is encoded as a set of flags, a set of the numbers that are not 0, those numbers, and its texts. A million
// suspended jobs have one each, and most of their numbers are 0.

func (r *Run) flags() [4]*bool {
	return [...]*bool{&r.Scheduled, &r.Reported, &r.Cancelled, &r.Confidential}
}

func (r *Run) numbers() [16]*int64 {
	j := &r.Journal
	return [...]*int64{
		&j.Length, &j.Steps, &j.Bytes, &r.Written, &r.WakeEvents, &r.Events, &r.Generation, &r.Hurried, &j.Children,
		&j.ChildBytes, &r.Children, &r.ChildrenEnded, &r.WakeEnded, &r.Parent.Number, &r.Parent.Depth, &r.Unlinked,
	}
}

// The forms of a TxnID, which follow the flags in their byte.
const (
	txnIsText byte = iota << 6
	txnIsOwnID
	txnIsUUID
	txnForms = txnIsOwnID | txnIsUUID
)

func (r *Run) formOfTxnID() (byte, queend.ID) {
	var text [36]byte
	switch id, err := queend.ParseID(r.TxnID); {
	case err != nil || string(id.Append(text[:0])) != r.TxnID:
		return txnIsText, id
	case id == r.ID:
		return txnIsOwnID, id
	default:
		return txnIsUUID, id
	}
}

// EncodeFields appends all but the key. That is also the form in which the run of a finished job is stored.
func (r *Run) EncodeFields(e *codec.Encoder) {
	form, txnID := r.formOfTxnID()
	flags, present := form, uint64(0)
	for i, flag := range r.flags() {
		flags |= flagIf(*flag, 1<<i)
	}
	for i, n := range r.numbers() {
		if *n != 0 {
			present |= 1 << i
		}
	}
	e.Byte(flags)
	e.Uint(present)
	for _, n := range r.numbers() {
		if *n != 0 {
			e.Uint(uint64(*n))
		}
	}
	e.Uint(uint64(r.QueueID))
	e.Uint(uint64(r.Group))
	for _, at := range [...]Address{r.At, r.Journal.Last} {
		e.Uint(uint64(at.Partition))
		e.Offset(at.Offset)
	}
	if r.Home == DefaultPartition {
		e.Text("")
	} else {
		e.Text(r.Home)
	}
	switch form {
	case txnIsText:
		e.Text(r.TxnID)
	case txnIsUUID:
		e.ID(txnID)
	}
	if r.HasParent() {
		e.Text(r.Parent.Queue)
		e.ID(r.Parent.ID)
	}
}

// DecodeFields is the inverse of EncodeFields. The key must be set.
func (r *Run) DecodeFields(d *codec.Decoder) {
	flags, present := d.Byte(), d.Uint()
	for i, flag := range r.flags() {
		*flag = flags&(1<<i) != 0
	}
	for i, n := range r.numbers() {
		if present&(1<<i) != 0 {
			*n = int64(d.Uint())
		}
	}
	r.QueueID, r.Group = queend.QueueID(d.Uint()), queend.GroupID(d.Uint())
	r.At = Address{queend.PartitionID(d.Uint()), d.Offset()}
	r.Journal.Last = Address{queend.PartitionID(d.Uint()), d.Offset()}
	r.Home = cmp.Or(d.Text(), DefaultPartition)
	switch flags & txnForms {
	case txnIsOwnID:
		r.TxnID = r.ID.String()
	case txnIsUUID:
		r.TxnID = d.ID().String()
	default:
		r.TxnID = d.Text()
	}
	if r.HasParent() {
		r.Parent.Queue, r.Parent.ID = d.Text(), d.ID()
	}
}

func unpackRun(p packed) Run {
	r := Run{RunKey: runKeyOf(p.key())}
	r.DecodeFields(&codec.Decoder{Buf: []byte(p.fields())})
	return r
}

func decodeRunKey(d *codec.Decoder) RunKey {
	k := decodeKey(d)
	if d.Err == nil && len(k.Name) != len(queend.ID{}) {
		d.Fail("a run has an invalid key")
	}
	return runKeyOf(k)
}

// RunSet creates or replaces a run.
type RunSet struct{ Run }

func (v *RunSet) encode(e *codec.Encoder) {
	e.Byte(kindRunSet)
	v.key().encode(e)
	v.EncodeFields(e)
}

func (v *RunSet) decode(d *codec.Decoder) {
	v.RunKey = decodeRunKey(d)
	v.DecodeFields(d)
}

func (v *RunSet) apply(s *State, _ int64) {
	fields := codec.Encoder{Buf: make([]byte, 0, 128)}
	v.EncodeFields(&fields)
	if s.runIndex.replace(s.Runs.set(s, pack(v.key(), string(fields.Buf))), &v.Run) {
		s.Observer.RunPlaced(&v.Run)
	}
}

// RunGone removes a run.
type RunGone struct{ RunKey }

func (v *RunGone) encode(e *codec.Encoder) { e.Byte(kindRunGone); v.key().encode(e) }
func (v *RunGone) decode(d *codec.Decoder) { v.RunKey = decodeRunKey(d) }
func (v *RunGone) apply(s *State, _ int64) { s.runIndex.replace(s.Runs.remove(s, v.key()), &Run{}) }
