package peers

import (
	"net/url"
	"os"
	"path/filepath"
)

// BucketURL returns the URL of the bucket that a broker on dir has with load.Shape.Bucket.
func BucketURL(dir string) (string, error) {
	path, err := filepath.Abs(filepath.Join(dir, "bucket"))
	return (&url.URL{Scheme: "file", Path: path}).String(), err
}

func makeBucket(dir string) (string, error) {
	if err := os.MkdirAll(filepath.Join(dir, "bucket"), 0o700); err != nil {
		return "", err
	}
	return BucketURL(dir)
}
