// Package s3 tests against a real server with the S3 API. make test SUITE=s3 runs it.
package s3

import (
	"bytes"
	"crypto/rand"
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"testing"

	"gotest.tools/v3/assert"

	"queend/internal/config"
	"queend/internal/disk/objstore"
	"queend/test/seaweed"
	"queend/test/storetest"
)

func TestABucketOnSeaweedFS(t *testing.T) {
	t.Parallel()
	server := seaweed.Start(t)
	open := func(t *testing.T, bucket string, env ...string) objstore.Store {
		s, err := config.OpenBucket(config.NewEnvironment(append(server.Env(), env...)), "s3://"+bucket+"/"+rand.Text())
		assert.NilError(t, err)
		return s
	}

	t.Run("KeepsTheContract", func(t *testing.T) {
		storetest.Run(t, func(t *testing.T) objstore.Store { return open(t, seaweed.Bucket) })
	})

	t.Run("NamesWrongCredentials", func(t *testing.T) {
		for _, name := range []string{"AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY"} {
			s := open(t, seaweed.Bucket, name+"=something-else")
			assert.ErrorContains(t, objstore.Probe(t.Context(), s, "probe"), "check "+name)
			assert.ErrorContains(t, s.Put(t.Context(), "large", make([]byte, 16<<20)), "check "+name)
		}
	})

	t.Run("NamesAMissingBucket", func(t *testing.T) {
		s := open(t, "missing")
		_, err := s.GetRange(t.Context(), "key", 0, 1)
		assert.ErrorContains(t, err, "the bucket does not exist")
		assert.Assert(t, !errors.Is(err, objstore.ErrNotFound))
		assert.ErrorContains(t, s.List(t.Context(), "", "", nil), "the bucket does not exist")
	})

	t.Run("RefusesAnUploadThatIsDamagedOnItsWay", func(t *testing.T) {
		target, err := url.Parse(server.Endpoint)
		assert.NilError(t, err)
		proxy := httputil.NewSingleHostReverseProxy(target)
		damaging := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			body, err := io.ReadAll(r.Body)
			assert.Check(t, err)
			r.Body = io.NopCloser(bytes.NewReader(bytes.ReplaceAll(body, []byte("fragile"), []byte("damaged"))))
			proxy.ServeHTTP(w, r)
		}))
		defer damaging.Close()
		s := open(t, seaweed.Bucket, "QUEEN_OBJECT_ENDPOINT="+damaging.URL)
		assert.ErrorContains(t, s.Put(t.Context(), "key", []byte("fragile")), "damaged on its way")
		assert.NilError(t, s.Put(t.Context(), "key", []byte("robust")))
	})
}
