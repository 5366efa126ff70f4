package datadir

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"queend"
)

// Shipped says that the bucket had the records through LSN at a wall time. It is a hint, so it is not synced.
type Shipped struct {
	LSN  queend.LSN
	At   int64
	Base BaseID // the newest that the bucket has had
}

// BaseID names a base of the backup. Its Number is 0 if there is none.
type BaseID struct {
	Timeline queend.ID
	Number   uint64
}

// shippedLine has a fixed length, so that it can be overwritten in place, even on a full disk.
const shippedLine = "%020d %020d %32x %020d\n"

func (d *Dir) shippedFile() string { return filepath.Join(d.Path, "SHIPPED") }

// SetShipped replaces the hint.
func (d *Dir) SetShipped(s Shipped) (err error) {
	f, err := os.OpenFile(d.shippedFile(), os.O_CREATE|os.O_WRONLY, 0o600)
	if err != nil {
		return err
	}
	_, err = fmt.Fprintf(f, shippedLine, s.LSN, s.At, s.Base.Timeline[:], s.Base.Number)
	return errors.Join(err, f.Close())
}

// Shipped returns the hint, or the zero value and an error.
func (d *Dir) Shipped() (s Shipped, err error) {
	text, err := os.ReadFile(d.shippedFile())
	if err != nil {
		return s, err
	}
	var timeline []byte
	if _, err := fmt.Sscanf(string(text), shippedLine, &s.LSN, &s.At, &timeline, &s.Base.Number); err != nil {
		return Shipped{}, fmt.Errorf("%s: %w", d.shippedFile(), err)
	}
	copy(s.Base.Timeline[:], timeline)
	return s, nil
}
