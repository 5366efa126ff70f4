package fsck

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"strings"

	"queend"
	"queend/internal/disk/datadir"
	"queend/internal/disk/encryption"
	"queend/internal/disk/objstore"
	"queend/internal/engine"
	"queend/internal/queue/produce"
	"queend/internal/state"
	"queend/internal/store"
	"queend/segment"
)

// CheckKeys decrypts everything that a stopped broker with these settings retains, in its directory and its
// bucket. Damage counts as unread.
func CheckKeys(ctx context.Context, c *engine.Config) (report KeyReport, err error) {
	silent := slog.New(slog.DiscardHandler)
	keys, err := encryption.NewKeyring(c.EncryptionKey, c.OldEncryptionKeys, false, nil, silent)
	if err != nil {
		return report, err
	}
	unlock, err := datadir.LockForReading(c.Dir)
	if err != nil {
		return report, err
	}
	defer unlock()
	isMember, err := IsMember(c.Dir)
	if err == nil && !isMember { // a member never reads spool files, and no start removes them
		err = produce.CheckSpoolMigrated(produce.SpoolDirs(c.Dir, c.SpoolDir)...)
	}
	if err != nil {
		return report, err
	}
	var damage Tally
	v := &verifier{dir: &datadir.Dir{Path: c.Dir}, report: func(d Damage) {
		if !d.Moot {
			damage.Add(func() string { return strings.TrimPrefix(d.File+": "+d.Text, ": ") })
		}
	}}
	if err := v.directory(c.Dir); err != nil {
		return report, err
	}
	if v.objects == nil || v.replayErr != nil {
		return report, fmt.Errorf("%w: no key could be checked: %s", datadir.ErrDamaged, damage.First)
	}
	scan := KeyScan{
		State: v.recovered.State, Keys: keys,
		Open: func(id queend.FileID, fn func(*segment.Reader) error) error {
			if state.IsObject(id) {
				return v.readObject(ctx, c.Objects.Store, &v.recovered.State.Objects.Get(id).ObjectInfo, fn)
			}
			return readSegment(v.dir.Segment(id), fn)
		},
	}
	report = scan.All()
	report.Unread = cmp.Or(report.Unread, damage)
	return report, nil
}

// readObject calls fn with the reader of an object's file, or else of its download.
func (v *verifier) readObject(
	ctx context.Context, bucket objstore.Store, o *state.ObjectInfo, fn func(*segment.Reader) error,
) error {
	if err := v.objects.readFile(o)(fn); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	if bucket == nil {
		return errors.New("messages are offloaded, but QUEEN_OBJECT_URL is not set")
	}
	data, err := v.download(ctx, bucket, o)
	if data == nil {
		return cmp.Or(err, store.LostByBucket(o))
	}
	return store.ReadAsObject(bytes.NewReader(data), o.Bytes, o, fn)
}
