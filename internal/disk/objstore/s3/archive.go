package s3

import (
	"context"
	"net/http"
	"strings"
	"sync"
	"time"

	"github.com/minio/minio-go/v7"
	"golang.org/x/sync/errgroup"
)

// A listing shows an archived object by its storage class, except in Intelligent-Tiering. There only a HEAD request
// tells the tier, so one is made for each object that is old enough to have been archived.

const (
	// earliestArchive is a little below the 90 days without a read after which S3 may archive such an object.
	earliestArchive = 89 * 24 * time.Hour
	// onlineFor is how long an answer is believed. The broker lists every few minutes, and each request costs money.
	onlineFor = 24 * time.Hour

	parallelHeads = 16
)

// findArchived reports for each object of a listing whether it is archived.
func (s *store) findArchived(ctx context.Context, objects []minio.ObjectInfo) ([]bool, error) {
	archived, now := make([]bool, len(objects)), time.Now()
	group, ctx := errgroup.WithContext(ctx)
	group.SetLimit(parallelHeads)
	for i := range objects {
		switch o := &objects[i]; o.StorageClass {
		case "GLACIER", "DEEP_ARCHIVE":
			archived[i] = true
		case "INTELLIGENT_TIERING":
			if now.Sub(o.LastModified) < earliestArchive || s.online.has(o.Key, now) {
				continue
			}
			group.Go(func() (err error) {
				archived[i], err = s.isInArchiveTier(ctx, o.Key)
				return err
			})
		}
	}
	return archived, group.Wait()
}

// isInArchiveTier takes a key with the prefix.
func (s *store) isInArchiveTier(ctx context.Context, key string) (archived bool, err error) {
	err = s.call(ctx, strings.TrimPrefix(key, s.Prefix), 0, func(ctx context.Context, client minio.Core) error {
		info, err := client.StatObject(ctx, s.Bucket, key, minio.StatObjectOptions{})
		status := minio.ToErrorResponse(err).StatusCode
		if status == http.StatusNotFound || status == http.StatusForbidden {
			archived = true // it cannot be read either, and one such object must not fail the listing
			return nil
		}
		if err != nil {
			return err
		}
		archived = info.Headers.Get("X-Amz-Archive-Status") != ""
		if !archived {
			s.online.add(key)
		}
		return nil
	})
	return archived, err
}

// onlineKeys remembers the objects that were not archived. It forgets all at once, and with them the deleted ones.
type onlineKeys struct {
	mu    sync.Mutex
	since time.Time
	keys  map[string]bool
}

func (k *onlineKeys) has(key string, now time.Time) bool {
	k.mu.Lock()
	defer k.mu.Unlock()
	if now.Sub(k.since) >= onlineFor {
		k.since, k.keys = now, map[string]bool{}
	}
	return k.keys[key]
}

// add must follow a call of has.
func (k *onlineKeys) add(key string) {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.keys[key] = true
}
