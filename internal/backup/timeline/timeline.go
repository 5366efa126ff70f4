// Package timeline defines what a continuous backup keeps in a bucket. A timeline is one history of records:
//
//	<id>/OWNER                     the data directory or cluster that writes here, and its origin (origin.go)
//	<id>/log/<LSN>                 records (log.go)
//	<id>/base/<number>             the manifest of a base, which is a copy of the state (base.go)
//	<id>/file/<number>-<SHA-256>   a part of a file, first used by the base with that number
//	<id>/cold/<random id>          offloaded messages, as a segment file (cold.go)
//	<id>/users/<number>-<id>       the mark of another broker that uses those
//
// No key ever gets a second content. The key of the next log object, and that of the next manifest, follow from the
// last one. Writers therefore compete for the same key, and the bucket accepts only one of them (OS7).
package timeline

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"hash/crc32"
	"slices"
	"strconv"
	"strings"
	"time"

	"queend"
	"queend/internal/disk/objstore"
)

// ErrDamaged is wrapped by the errors about an object that is missing, archived, or has the wrong bytes.
var ErrDamaged = errors.New("the backup is damaged")

// ErrMissing is wrapped together with ErrDamaged if the object does not exist.
var ErrMissing = errors.New("missing")

// version is that of the log objects and the manifests.
const version = 1

func checksum(data []byte) uint32 { return crc32.Checksum(data, crc32.MakeTable(crc32.Castagnoli)) }

// Timeline is one timeline in a bucket.
type Timeline struct {
	Store objstore.Store
	ID    queend.ID
}

// All returns the timelines in a bucket, the oldest first.
func All(ctx context.Context, store objstore.Store) (all []Timeline, err error) {
	err = store.List(ctx, "", "", func(e objstore.Entry) error {
		name, isFolder := strings.CutSuffix(e.Name, "/")
		if id, err := queend.ParseID(name); isFolder && err == nil && id.String() == name {
			all = append(all, Timeline{store, id})
		}
		return nil
	})
	return all, err
}

func (t Timeline) key(name string) string { return t.ID.String() + "/" + name }

// digits is the length of a number in a key, with which keys sort as their numbers do.
const digits = 20

func padded(n uint64) string { return fmt.Sprintf("%0*d", digits, n) }

// list passes the objects in a folder whose names begin with a number to visit, from a number on, until it returns
// false.
func (t Timeline) list(ctx context.Context, folder string, from uint64, visit func(n uint64, e objstore.Entry) bool) error {
	after, enough := "", errors.New("enough")
	if from > 0 {
		after = padded(from - 1)
	}
	err := t.Store.List(ctx, t.key(folder), after, func(e objstore.Entry) error {
		number, _, _ := strings.Cut(e.Name, "-")
		if n, err := strconv.ParseUint(number, 10, 64); err == nil && len(number) == digits && n >= from && !visit(n, e) {
			return enough
		}
		return nil
	})
	if errors.Is(err, enough) {
		return nil
	}
	return err
}

// read passes the first bytes of an object to decode. It reads a damaged one twice, because the network may be at fault.
func (t Timeline) read(ctx context.Context, name string, limit int64, decode func([]byte) error) (err error) {
	for range 2 {
		var data []byte
		switch data, err = t.Store.GetRange(ctx, t.key(name), 0, limit); {
		case errors.Is(err, objstore.ErrNotFound):
			return fmt.Errorf("%w: %s is %w", ErrDamaged, t.key(name), ErrMissing)
		case errors.Is(err, objstore.ErrArchived):
			return fmt.Errorf("%w: %w", ErrDamaged, err)
		case err != nil:
			return err
		}
		if err = decode(data); !errors.Is(err, ErrDamaged) {
			break
		}
	}
	if err != nil {
		return fmt.Errorf("%s: %w", t.key(name), err)
	}
	return nil
}

// Owner describes the writer of a timeline, so that an operator can tell several apart.
type Owner struct {
	ID        queend.ID `json:"id"` // of the cluster, or from the file OWNER of a single node
	Cluster   bool      `json:"cluster"`
	Directory string    `json:"directory,omitempty"` // of a single node
	Began     time.Time `json:"began"`
	Origin    Origin    `json:"origin,omitzero"`
}

const (
	ownerName  = "OWNER"
	ownerBytes = 64 << 10
)

// Claim names the owner of a timeline, unless it has one.
func (t Timeline) Claim(ctx context.Context, o Owner) error {
	data, err := seal(o)
	if err != nil {
		return err
	}
	if err := t.Store.Create(ctx, t.key(ownerName), data); !errors.Is(err, objstore.ErrExists) {
		return err
	}
	return nil
}

// Reclaim replaces an owner that cannot be read.
func (t Timeline) Reclaim(ctx context.Context, o Owner) error {
	data, err := seal(o)
	if err != nil {
		return err
	}
	return t.Store.Put(ctx, t.key(ownerName), data)
}

// HasData reports whether the folder has anything besides its owner and marks.
func (t Timeline) HasData(ctx context.Context) (found bool, err error) {
	err = t.Store.List(ctx, t.key(""), "", func(e objstore.Entry) error {
		found = found || slices.Contains([]string{logFolder, baseFolder, partFolder, objectFolder}, e.Name)
		return nil
	})
	return found, err
}

// HasObjects reports whether the folder has an object with offloaded messages, even an archived one.
func (t Timeline) HasObjects(ctx context.Context) (bool, error) {
	errFound := errors.New("found")
	err := t.Store.List(ctx, t.key(objectFolder), "", func(objstore.Entry) error { return errFound })
	if errors.Is(err, errFound) {
		return true, nil
	}
	return false, err
}

// Unclaim undoes Claim, if that has succeeded.
func (t Timeline) Unclaim(ctx context.Context) error { return t.remove(ctx, t.key(ownerName)) }

// remove deletes an object, and needs no right to do so if that does not exist.
func (t Timeline) remove(ctx context.Context, key string) error {
	if _, err := t.Store.GetRange(ctx, key, 0, 1); errors.Is(err, objstore.ErrNotFound) {
		return nil
	} else if err != nil {
		return err
	}
	return t.Store.Delete(ctx, key)
}

// Owner returns what Claim has stored.
func (t Timeline) Owner(ctx context.Context) (o Owner, err error) {
	err = t.read(ctx, ownerName, ownerBytes, func(data []byte) error { return unseal(data, &o) })
	return o, err
}

// seal returns a line of JSON, followed by a line with its CRC-32C in hexadecimal.
func seal(v any) ([]byte, error) {
	text, err := json.Marshal(v)
	return fmt.Appendf(text, "\n%08x\n", checksum(text)), err
}

func unseal(data []byte, v any) error {
	text, sum, _ := bytes.Cut(data, []byte("\n"))
	if string(sum) != fmt.Sprintf("%08x\n", checksum(text)) {
		return fmt.Errorf("%w: the checksum does not match", ErrDamaged)
	}
	if err := json.Unmarshal(text, v); err != nil {
		return fmt.Errorf("%w: %w", ErrDamaged, err)
	}
	return nil
}
