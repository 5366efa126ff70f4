package transfer

import (
	"time"

	"queend/internal/backup/restore"
)

// The broker knows a copy by the offset and time of its source. If a second mistake takes the copies of an interrupted
// restore, they are messages of another source, with other offsets and times. They are therefore imported under those
// of their originals, and the first restore finds them when it goes on.

// lineage tells a message from its replay for one group.
type lineage struct {
	restore.Lineage
	onlyGroup string
}

func lineageOf(originalID, partition, txnID, onlyGroup string) lineage {
	return lineage{restore.LineageOf(originalID, partition, txnID), onlyGroup}
}

// original is a message that an interrupted restore may have copied.
type original struct {
	offset, pushed int64
	entry          int64 // of the change that has removed it
}

// originals stays empty unless a restore has been overtaken.
type originals map[lineage]original

// add keeps the oldest of a lineage.
func (o originals) add(v *exportLine, entry int64) {
	key := lineageOf(v.OriginalID, v.Partition, v.TransactionID, v.OnlyGroup)
	if _, known := o[key]; !known {
		o[key] = original{*v.Offset, microsOf(v.Time), entry}
	}
}

// microsOf parses a time that a broker has written. It is much faster than consume.ParseTime.
func microsOf(text string) int64 {
	t, _ := time.Parse(time.RFC3339, text) //nolint:errcheck // "" stands for the beginning, as the zero time does
	return t.UnixMicro()
}

// undoImport is what the import of a source needs of the command.
type undoImport struct {
	*undo
	source *source
}

// identify changes what the broker compares in order to find out whether it has a message.
func (u *undoImport) identify(msg *message) {
	msg.Before = nil // another restore may be running, and be ahead
	if msg.Missed {
		return
	}
	if !msg.Repeated {
		msg.After = 0 // that only speeds up the search among namesakes
	}
	// A copy is new, and so is the dedup window of its id. That must not take one message for a repetition of another.
	s := u.source
	msg.Repeated = msg.Repeated || s.followsAnother || microsOf(msg.Time) < s.dedupFrom

	first, isCopy := u.originals[lineageOf(msg.OriginalID, msg.Partition, msg.TransactionID, msg.OnlyGroup)]
	if !isCopy || first.entry >= s.number {
		return
	}
	if !s.deletes() && !s.deletedSince { // the partition still knows the purged copy
		msg.Repeated, msg.After = true, max(msg.After, *msg.Offset+1)
	}
	msg.Offset, msg.Time = &first.offset, time.UnixMicro(first.pushed).UTC().Format(time.RFC3339Nano)
}
