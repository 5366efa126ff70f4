package state

import (
	"strconv"

	"queend"
	"queend/internal/disk/codec"
)

// Row is an entry of the key-value store. Locks and the state of streams are rows too.
type Row struct {
	Key
	Version   int64  `dump:"version"` // from State.LastVersion, so it only rises (K3)
	Expires   int64  `dump:"expires"` // Never for a row that is kept until it is deleted
	Updated   int64  `dump:"updated"`
	Encrypted bool   `dump:"encrypted,omitzero"` // Value is an envelope that the broker has made
	Value     string `dump:"value"`              // JSON, except in some namespaces of the broker
}

// Live reports whether the row exists at now. It expires by this comparison alone, and stays in
// State.Rows until a RowGone event removes it (K2).
func (r *Row) Live(now int64) bool { return now < r.Expires }

// rowHeadBytes is the size of the fields that precede the value in memory.
const rowHeadBytes = 3*8 + 1

// Size returns what the row adds to State.Rows.Bytes.
func (r *Row) Size() int64 {
	return int64(2 + tenantBytes + len(r.Space) + 1 + len(r.Name) + rowHeadBytes + len(r.Value) + itemOverhead)
}

func (r *Row) pack() packed {
	var head [rowHeadBytes]byte
	appendNumbers(head[:0], r.Version, r.Expires, r.Updated)
	if r.Encrypted {
		head[rowHeadBytes-1] = 1
	}
	return pack(r.Key, string(head[:]), r.Value)
}

func unpackRow(p packed) Row {
	return Row{
		Key: p.key(), Version: p.number(0), Expires: p.number(1), Updated: p.number(2),
		Encrypted: p.fields()[rowHeadBytes-1] != 0, Value: p.fields()[rowHeadBytes:],
	}
}

// RowSet creates or replaces a row.
type RowSet struct{ Row }

func (v *RowSet) encode(e *codec.Encoder) {
	e.Byte(kindKeySet)
	v.Key.encode(e)
	e.Int(v.Version)
	e.Int(v.Expires)
	e.Int(v.Updated)
	e.Bool(v.Encrypted)
	e.Text(v.Value)
}

func (v *RowSet) decode(d *codec.Decoder) {
	v.Row = Row{Key: decodeKey(d), Version: d.Int(), Expires: d.Int(), Updated: d.Int(), Encrypted: d.Bool(), Value: d.Text()}
}

func (v *RowSet) apply(s *State, _ int64) {
	s.forgetRow(s.Rows.set(s, v.pack()))
	s.LastVersion = max(s.LastVersion, v.Version)
	if v.Expires != Never {
		s.ExpiringRows++
	}
	s.countSuperseded(v.Key, 1)
}

// RowGone removes a row.
type RowGone struct{ Key }

func (v *RowGone) encode(e *codec.Encoder) { e.Byte(kindKeyGone); v.Key.encode(e) }
func (v *RowGone) decode(d *codec.Decoder) { v.Key = decodeKey(d) }
func (v *RowGone) apply(s *State, _ int64) { s.forgetRow(s.Rows.remove(s, v.Key)) }

// forgetRow accounts for a row that was replaced or removed, if there was one.
func (s *State) forgetRow(old packed) {
	if old == "" {
		return
	}
	row := unpackRow(old)
	if row.Expires != Never {
		s.ExpiringRows--
	}
	s.countSuperseded(row.Key, -1)
}

// SupersededSpace has the rows of outcome.Supersede. Their names begin with a partition, in 16 hexadecimal digits.
const SupersededSpace = "\x00superseded"

func (s *State) countSuperseded(k Key, n int) {
	if k.Space != SupersededSpace {
		return
	}
	id, _ := strconv.ParseUint(k.Name[:min(len(k.Name), 16)], 16, 64) //nolint:errcheck // only the broker names them
	p := queend.PartitionID(id)
	s.superseded[p] += n
	if s.superseded[p] == 0 {
		delete(s.superseded, p)
	}
}

// HasSuperseded reports whether a partition has such rows. It is cheap enough for every claim.
func (s *State) HasSuperseded(p *Partition) bool {
	return len(s.superseded) > 0 && s.superseded[p.ID] > 0
}

// VersionsUsed raises the last version. Checkpoints need it, because the row that had that version
// may have been deleted.
type VersionsUsed struct {
	Last int64 `dump:"last"`
}

func (v *VersionsUsed) encode(e *codec.Encoder) { e.Byte(kindVersionsUsed); e.Int(v.Last) }
func (v *VersionsUsed) decode(d *codec.Decoder) { v.Last = d.Int() }
func (v *VersionsUsed) apply(s *State, _ int64) { s.LastVersion = max(s.LastVersion, v.Last) }

// ReserveVersion returns the version for a row that the record will set.
func (s *State) ReserveVersion(rec *Record) int64 {
	rec.Versions++
	return max(s.LastVersion, s.versionFloor) + rec.Versions
}

const (
	// latestFloor, in the year 2112, keeps a clock that is far ahead from using up the versions (K4).
	latestFloor = 1 << 52
	// versionGap is skipped instead if the clock is of no use.
	versionGap = 1 << 32
)

// SkipLostVersions makes the next versions higher than any that a later copy of this state has given out (K3). Nothing
// in a state shows that it is a restored one, or that a power cut has taken its last records, so every broker that
// begins to plan on existing data calls it.
//
// A broker gives out less than one version in a microsecond, so none has overtaken the time. now is the later of wall
// time and steady time, which stays ahead after a fast clock was corrected. The skip needs no event, because the next
// row that is set carries it into LastVersion.
func (s *State) SkipLostVersions(now int64) {
	s.versionFloor = now
	if now <= s.LastVersion || now > latestFloor {
		s.versionFloor = s.LastVersion + versionGap
	}
}

// NewRow returns the event with which a record sets one of the broker's own rows.
func (s *State) NewRow(rec *Record, key Key, value string, expires int64) *RowSet {
	return &RowSet{Row{Key: key, Version: s.ReserveVersion(rec), Expires: expires, Updated: rec.Timestamp, Value: value}}
}
