package s3

import (
	"bytes"
	"context"
	"crypto/md5"
	"encoding/base64"
	"errors"
	"net/http"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/encrypt"

	"queend/internal/disk/objstore"
)

func (s *store) Put(ctx context.Context, key string, data []byte) error {
	return s.upload(ctx, key, data, minio.PutObjectOptions{})
}

func (s *store) Create(ctx context.Context, key string, data []byte) error {
	var options minio.PutObjectOptions
	options.SetMatchETagExcept("*")
	return s.upload(ctx, key, data, options)
}

func (s *store) Copy(ctx context.Context, from, to string) (err error) {
	if err := objstore.CheckCopy(from, to); err != nil {
		return err
	}
	source := minio.CopySrcOptions{Bucket: s.Bucket, Object: s.Prefix + from}
	target := minio.CopyDestOptions{Bucket: s.Bucket, Object: s.Prefix + to}
	if target.Encryption, err = s.encryption(); err != nil { // a copy does not inherit that of its source
		return err
	}
	var invalid bool
	err = s.call(ctx, from+" to "+to, objstore.LargestCopy, func(ctx context.Context, client minio.Core) error {
		// Unlike the method of Core, this one notices an error in the body of a response with status 200.
		info, err := client.Client.CopyObject(ctx, target, source)
		if err == nil && info.ETag == "" {
			return errNotS3
		}
		invalid = minio.ToErrorResponse(err).Code == "InvalidArgument"
		return err
	})
	if invalid { // SeaweedFS says that of a missing source too
		if _, readErr := s.GetRange(ctx, from, 0, 0); errors.Is(readErr, objstore.ErrNotFound) {
			return readErr
		}
	}
	return err
}

// encryption returns the server-side encryption of new objects, or nil for the bucket's default.
func (s *store) encryption() (encrypt.ServerSide, error) {
	switch s.Encryption {
	case ServerKey:
		return encrypt.NewSSE(), nil
	case KMS:
		return encrypt.NewSSEKMS(s.KMSKey, nil)
	}
	return nil, nil
}

func (s *store) upload(ctx context.Context, key string, data []byte, options minio.PutObjectOptions) (err error) {
	if err := objstore.CheckKey(key); err != nil {
		return err
	}
	if options.ServerSideEncryption, err = s.encryption(); err != nil {
		return err
	}
	// The signature covers a digest instead of the data. It is MD5, because that is the one that all servers verify.
	options.DisableContentSha256 = true
	sum := md5.Sum(data)
	digest := base64.StdEncoding.EncodeToString(sum[:])
	size := int64(len(data))
	defer s.writes.begin(ctx, key)()
	return s.call(ctx, key, size, func(ctx context.Context, client minio.Core) error {
		info, err := client.PutObject(ctx, s.Bucket, s.Prefix+key, bytes.NewReader(data), size, digest, "", options)
		switch {
		case minio.ToErrorResponse(err).StatusCode == http.StatusPreconditionFailed:
			return objstore.ErrExists
		case err == nil && info.ETag == "":
			return errNotS3
		}
		return err
	})
}
