// Package s3 keeps objects on a server with the API of Amazon S3. Only the program imports it, because the library
// that it uses is large.
package s3

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/s3utils"

	"queend/internal/disk/objstore"
)

// Config says where the objects are.
type Config struct {
	Endpoint url.URL // only its scheme and host count
	Region   string  // that of an endpoint of AWS overrides it; "" means us-east-1
	Bucket   string
	Prefix   string // "", or ends in a slash

	// Keys is called before each request. Its errors must not contain a secret.
	Keys func(context.Context) (Keys, error)

	Encryption string // server-side encryption: "", [ServerKey] or [KMS]
	KMSKey     string // "" means the key that AWS manages, and not the bucket's default
}

// The kinds of server-side encryption.
const (
	ServerKey = "AES256"
	KMS       = "aws:kms"
)

// maxObjectBytes is the most that S3 takes in one upload.
const maxObjectBytes = 5 << 30

type store struct {
	Config
	transport *http.Transport
	copies    *http.Transport // has no answerTimeout, because some servers are silent until a copy is complete
	writes    writePace
	online    onlineKeys
}

// New returns a store. It makes no request.
func New(c Config) objstore.Store {
	c.Region = cmp.Or(s3utils.GetRegionFromURL(c.Endpoint), c.Region, "us-east-1")
	s := &store{Config: c, transport: newTransport(), copies: newTransport()}
	s.copies.ResponseHeaderTimeout = 0
	return s
}

func (s *store) GetRange(ctx context.Context, key string, offset, length int64) (data []byte, err error) {
	if err := objstore.CheckRange(key, offset, length); err != nil {
		return nil, err
	}
	// A range cannot be empty, and its end must not overflow.
	offset, asked := min(offset, maxObjectBytes), min(max(length, 1), maxObjectBytes)
	var options minio.GetObjectOptions
	options.Set("Range", fmt.Sprintf("bytes=%d-%d", offset, offset+asked-1))
	err = s.call(ctx, key, length, func(ctx context.Context, client minio.Core) error {
		ctx, cancel := context.WithCancelCause(ctx)
		defer cancel(nil)
		body, _, header, err := client.GetObject(ctx, s.Bucket, s.Prefix+key, options)
		if minio.ToErrorResponse(err).StatusCode == http.StatusRequestedRangeNotSatisfiable {
			return nil // the object ends before the offset
		} else if err != nil {
			return err
		}
		defer body.Close() //nolint:errcheck // only read from
		size, err := rangeSize(header, offset, asked)
		if err != nil {
			return err
		}
		// Whoever wants a whole object asks for far more than it has, so only now is the right deadline known.
		defer time.AfterFunc(objstore.Timeout(size), func() { cancel(context.DeadlineExceeded) }).Stop()
		data = make([]byte, min(size, length))
		_, err = io.ReadFull(body, data)
		return err
	})
	if err != nil {
		return nil, err
	}
	return data, nil
}

// rangeSize returns the size of a response's body, after checking that it is all that the object has of a range.
func rangeSize(header http.Header, offset, length int64) (int64, error) {
	var first, last, total int64
	var err error
	if text := header.Get("Content-Range"); text != "" {
		_, err = fmt.Sscanf(text, "bytes %d-%d/%d", &first, &last, &total)
	} else { // the whole object
		total, err = strconv.ParseInt(header.Get("Content-Length"), 10, 64)
		last = total - 1
	}
	switch {
	case err != nil || total < 0 || header.Get("ETag") == "":
		return 0, errNotS3
	case total <= offset:
		return 0, nil
	case first != offset || last != min(offset+length, total)-1:
		return 0, errors.New("the server has sent another part of the object than was asked for")
	}
	return last - first + 1, nil
}

func (s *store) List(ctx context.Context, folder, after string, visit func(objstore.Entry) error) error {
	if err := objstore.CheckFolder(folder); err != nil {
		return err
	}
	prefix, start := s.Prefix+folder, ""
	if after != "" {
		start = prefix + after
	}
	for token, last := "", after; ; {
		var page minio.ListBucketV2Result
		err := s.call(ctx, folder, 0, func(_ context.Context, client minio.Core) (err error) {
			page, err = client.ListObjectsV2(s.Bucket, prefix, start, token, "/", 0)
			// io.EOF means a complete body without XML.
			if err == io.EOF || err == nil && (page.Name == "" || page.IsTruncated && page.NextContinuationToken == token) {
				return errNotS3
			}
			return err
		})
		if err != nil {
			return err
		}
		archived, err := s.findArchived(ctx, page.Contents)
		if err != nil {
			return err
		}
		for _, entry := range entriesOf(&page, prefix, archived) {
			if entry.Name <= after || entry.Name == last {
				continue // a folder that has keys on both sides of the page's start
			} else if entry.Name < last {
				return fmt.Errorf("%s: the server does not list keys in order, which a backup relies on", s.url(folder))
			}
			if err := visit(entry); err != nil {
				return err
			}
			last = entry.Name
		}
		if !page.IsTruncated {
			return nil
		}
		token = page.NextContinuationToken
	}
}

// entriesOf merges the objects and the folders of a page. It leaves out the names that no key can have, such as that
// of the empty object with which other tools mark a folder.
func entriesOf(page *minio.ListBucketV2Result, prefix string, archived []bool) (entries []objstore.Entry) {
	add := func(key string, size int64, archived bool) {
		if name, ok := strings.CutPrefix(key, prefix); ok && objstore.CheckKey(strings.TrimSuffix(name, "/")) == nil {
			entries = append(entries, objstore.Entry{Name: name, Size: size, Archived: archived})
		}
	}
	for i, object := range page.Contents {
		add(object.Key, object.Size, archived[i])
	}
	for _, folder := range page.CommonPrefixes {
		add(folder.Prefix, 0, false)
	}
	slices.SortFunc(entries, func(a, b objstore.Entry) int { return strings.Compare(a.Name, b.Name) })
	return entries
}

func (s *store) Delete(ctx context.Context, key string) error {
	if err := objstore.CheckKey(key); err != nil {
		return err
	}
	defer s.writes.begin(ctx, key)()
	err := s.call(ctx, key, 0, func(ctx context.Context, client minio.Core) error {
		return client.RemoveObject(ctx, s.Bucket, s.Prefix+key, minio.RemoveObjectOptions{})
	})
	if errors.Is(err, objstore.ErrNotFound) { // S3 itself reports success
		return nil
	}
	return err
}

func (s *store) url(key string) string { return "s3://" + s.Bucket + "/" + s.Prefix + key }
