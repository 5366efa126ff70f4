package datadir

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"queend"
)

// OwnerFile holds the id under which a single node writes to a bucket, as a line of text. Backups leave it out,
// so a restored directory gets another id and begins a timeline of its own (OS7).
func (d *Dir) OwnerFile() string { return filepath.Join(d.Path, "OWNER") }

// Owner returns the id in OwnerFile. If there is no such file, it durably stores a new id.
func (d *Dir) Owner(newID func() queend.ID) (queend.ID, error) {
	text, err := os.ReadFile(d.OwnerFile())
	if errors.Is(err, os.ErrNotExist) {
		id := newID()
		return id, WriteFile(d.OwnerFile(), []byte(id.String()+"\n"))
	} else if err != nil {
		return queend.ID{}, err
	}
	id, err := queend.ParseID(strings.TrimSpace(string(text)))
	if err != nil {
		return id, fmt.Errorf("%s does not hold an id; delete it to begin a new timeline", d.OwnerFile())
	}
	return id, nil
}
