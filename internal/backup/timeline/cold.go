package timeline

import (
	"context"
	"strings"

	"queend"
	"queend/internal/disk/objstore"
)

// ObjectKey returns the key of an object with offloaded messages.
func (t Timeline) ObjectKey(name queend.ID) string { return t.key(objectFolder + name.String()) }

const objectFolder = "cold/"

// Objects returns the sizes of those objects by their names. It leaves out archived ones.
func (t Timeline) Objects(ctx context.Context) (map[queend.ID]int64, error) {
	sizes := map[queend.ID]int64{}
	return sizes, t.Store.List(ctx, t.key(objectFolder), "", func(e objstore.Entry) error {
		if name, err := queend.ParseID(e.Name); err == nil && !e.Archived {
			sizes[name] = e.Size
		}
		return nil
	})
}

// Mark says that a broker uses the objects that this timeline had up to a number, in whichever folder they are. Others
// must then not delete those (OS31). All of it is in the key, so that a listing is enough to read it.
type Mark struct {
	Through queend.FileID
	User    queend.ID // the timeline of that broker
}

const (
	marksFolder = "users/"
	markText    = "A queend broker uses offloaded messages of this timeline. Its own timeline ends the name of this object.\n"
)

// PutMark stores a mark, which may exist already.
func (t Timeline) PutMark(ctx context.Context, m Mark) error {
	return t.Store.Put(ctx, t.MarkKey(m), []byte(markText))
}

// RemoveMark deletes a mark if it exists.
func (t Timeline) RemoveMark(ctx context.Context, m Mark) error { return t.remove(ctx, t.MarkKey(m)) }

// MarkKey returns the key of a mark.
func (t Timeline) MarkKey(m Mark) string {
	return t.key(marksFolder) + padded(uint64(m.Through)) + "-" + m.User.String()
}

// Marks returns the marks. One whose user is unreadable has none, and so is nobody's own.
func (t Timeline) Marks(ctx context.Context) (marks []Mark, err error) {
	err = t.list(ctx, marksFolder, 0, func(through uint64, e objstore.Entry) bool {
		m := Mark{Through: queend.FileID(through)}
		_, name, _ := strings.Cut(e.Name, "-")
		if user, err := queend.ParseID(name); err == nil {
			m.User = user
		}
		marks = append(marks, m)
		return true
	})
	return marks, err
}
