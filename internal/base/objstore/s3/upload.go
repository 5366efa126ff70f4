package s3

import (
	"bytes"
	"context"
	"crypto/md5"
	"encoding/base64"
	"net/http"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/encrypt"

	"queend/internal/base/objstore"
)

// The checksums of an upload. CRC-32C costs almost no CPU time, but some servers ignore or refuse it, whereas all
// verify MD5. Uploads therefore carry both until a response has shown which kind the server is.
const (
	bothChecksums int32 = iota
	onlyCRC
	onlyMD5
)

func (s *store) Put(ctx context.Context, key string, data []byte) error {
	return s.upload(ctx, key, data, minio.PutObjectOptions{})
}

func (s *store) Create(ctx context.Context, key string, data []byte) error {
	var options minio.PutObjectOptions
	options.SetMatchETagExcept("*")
	return s.upload(ctx, key, data, options)
}

func (s *store) upload(ctx context.Context, key string, data []byte, options minio.PutObjectOptions) (err error) {
	if err := objstore.CheckKey(key); err != nil {
		return err
	}
	switch s.Encryption {
	case ServerKey:
		options.ServerSideEncryption = encrypt.NewSSE()
	case KMS:
		if options.ServerSideEncryption, err = encrypt.NewSSEKMS(s.KMSKey, nil); err != nil {
			return err
		}
	}
	options.DisableContentSha256 = true // the signature covers the checksum instead of the data
	return s.call(ctx, key, int64(len(data)), func(ctx context.Context, client minio.Core) error {
		checksums := s.checksums.Load()
		err := s.send(ctx, client, key, data, options, checksums)
		if checksums == bothChecksums && mayRefuseCRC(err) {
			err = s.send(ctx, client, key, data, options, onlyMD5)
		}
		return err
	})
}

// send makes one attempt at an upload, and learns from its response which checksum to send in future.
func (s *store) send(ctx context.Context, client minio.Core, key string, data []byte, options minio.PutObjectOptions,
	checksums int32) error {
	var crc, digest string
	if checksums != onlyMD5 {
		crc = minio.ChecksumCRC32C.ChecksumBytes(data).Encoded()
		options.UserMetadata = map[string]string{minio.ChecksumCRC32C.Key(): crc}
	}
	if checksums != onlyCRC {
		sum := md5.Sum(data)
		digest = base64.StdEncoding.EncodeToString(sum[:])
	}
	info, err := client.PutObject(ctx, s.Bucket, s.Prefix+key, bytes.NewReader(data), int64(len(data)), digest, "", options)
	switch {
	case minio.ToErrorResponse(err).StatusCode == http.StatusPreconditionFailed:
		return objstore.ErrExists
	case err != nil:
		return err
	case info.ETag == "":
		return errNotS3
	case crc != "" && info.ChecksumCRC32C == crc:
		s.checksums.Store(onlyCRC)
	default:
		s.checksums.Store(onlyMD5)
	}
	return nil
}

// mayRefuseCRC reports whether an error is one that servers give for a header that they do not support.
func mayRefuseCRC(err error) bool {
	code := minio.ToErrorResponse(err).Code
	return code == "NotImplemented" || code == "InvalidArgument" || code == "InvalidRequest"
}
