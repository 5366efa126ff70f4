// Package seaweed runs SeaweedFS, a server with the S3 API, for tests. It listens only on loopback.
package seaweed

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/credentials"
	"gotest.tools/v3/assert"

	"queend/test/harness"
)

// The bucket that a server starts with, and the made-up keys that may use it.
const (
	Bucket    = "backups"
	AccessKey = "made-up-access-key"
	SecretKey = "made-up-secret-key"
)

const identities = `{"identities": [{"name": "test", "actions": ["Admin", "Read", "Write", "List"],
	"credentials": [{"accessKey": "` + AccessKey + `", "secretKey": "` + SecretKey + `"}]}]}`

// Server is a running SeaweedFS.
type Server struct {
	Endpoint string // like http://127.0.0.1:23456
}

// Env returns the variables with which queend reaches the server. They do not include QUEEN_OBJECT_URL.
func (s *Server) Env() []string {
	return []string{
		"QUEEN_OBJECT_ENDPOINT=" + s.Endpoint, "AWS_ACCESS_KEY_ID=" + AccessKey, "AWS_SECRET_ACCESS_KEY=" + SecretKey,
		"AWS_EC2_METADATA_DISABLED=true",
	}
}

// Start runs a server until the end of the test, and returns when Bucket takes uploads. That is an idle wait of about
// 15 seconds, so call it from a parallel test. It skips the test if the program weed is not on PATH.
func Start(t testing.TB) *Server {
	t.Helper()
	program, err := exec.LookPath("weed")
	if err != nil {
		t.Skip("weed, the program of SeaweedFS, is not on PATH; make test SUITE=s3 installs it with micromamba")
	}
	dir := t.TempDir()
	assert.NilError(t, os.WriteFile(filepath.Join(dir, "s3.json"), []byte(identities), 0o600))
	args := []string{
		"-logtostderr", "server", "-dir=.", "-ip=127.0.0.1", "-ip.bind=127.0.0.1", "-master.telemetry=false",
		"-master.peers=none", "-volume.minFreeSpace=0",
		"-filer", "-filer.localSocket=filer.sock",
		"-s3", "-s3.config=s3.json", "-s3.localSocket=s3.sock", "-s3.port.iceberg=0",
	}
	ports := map[string]string{}
	var sockets []string // weed has no flag for these
	for _, part := range []string{"master", "volume", "filer", "s3"} {
		grpc := harness.Port(t)
		ports[part] = harness.Port(t)
		args = append(args, "-"+part+".port="+ports[part], "-"+part+".port.grpc="+grpc)
		sockets = append(sockets, "/tmp/seaweedfs-"+part+"-grpc-"+grpc+".sock")
	}
	output, err := os.Create(filepath.Join(dir, "output"))
	assert.NilError(t, err)
	weed := exec.Command(program, args...)
	weed.Dir, weed.Stdout, weed.Stderr = dir, output, output
	weed.Env = []string{"HOME=" + dir, "TMPDIR=" + dir, "AWS_EC2_METADATA_DISABLED=true"}
	assert.NilError(t, errors.Join(weed.Start(), output.Close()))
	t.Cleanup(func() {
		assert.Check(t, weed.Process.Kill())
		_ = weed.Wait() //nolint:errcheck // it was killed
		for _, socket := range sockets {
			assert.Check(t, os.RemoveAll(socket))
		}
	})
	if err := createBucket(t.Context(), "127.0.0.1:"+ports["s3"]); err != nil {
		text, readErr := os.ReadFile(output.Name())
		t.Fatalf("SeaweedFS has not started: %v\n%s", errors.Join(err, readErr), text)
	}
	return &Server{Endpoint: "http://127.0.0.1:" + ports["s3"]}
}

// createBucket waits for the server. SeaweedFS 4.18 holds back every upload but the first until it has run for 15 seconds.
func createBucket(ctx context.Context, address string) error {
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	client, err := minio.New(address, &minio.Options{
		Creds: credentials.NewStaticV4(AccessKey, SecretKey, ""), Region: "us-east-1", MaxRetries: 1000,
	})
	if err != nil {
		return err
	}
	if err := client.MakeBucket(ctx, Bucket, minio.MakeBucketOptions{}); err != nil {
		return fmt.Errorf("creating the bucket: %w", err)
	}
	for range 2 {
		if _, err := client.PutObject(ctx, Bucket, "first", strings.NewReader("x"), 1, minio.PutObjectOptions{}); err != nil {
			return fmt.Errorf("uploading: %w", err)
		}
	}
	return client.RemoveObject(ctx, Bucket, "first", minio.RemoveObjectOptions{})
}
