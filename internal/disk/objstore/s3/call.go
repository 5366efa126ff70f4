package s3

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"net/http"
	"strings"
	"time"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/credentials"

	"queend/internal/disk/objstore"
)

const (
	connectTimeout = 5 * time.Second
	answerTimeout  = 20 * time.Second // from the end of a request to the head of its response

	// Callers try again by themselves, so a call only rides out brief trouble.
	maxAttempts = 4
	firstPause  = 100 * time.Millisecond

	// idleConnections covers the parallel reads of offloaded messages and the uploads beside them, so that they
	// do not pay for a handshake each.
	idleConnections = 32

	// An upload of this size waits for the server's consent. A server that refuses it may otherwise close the
	// connection before its reason has been read.
	largeUpload = 1 << 20
	// maxPageBytes bounds a page of a listing, which has 1,000 keys.
	maxPageBytes = 16 << 20
)

func newTransport() *http.Transport {
	return &http.Transport{
		Proxy:                 http.ProxyFromEnvironment,
		DialContext:           (&net.Dialer{Timeout: connectTimeout}).DialContext,
		TLSHandshakeTimeout:   connectTimeout,
		ResponseHeaderTimeout: answerTimeout,
		ExpectContinueTimeout: time.Second,
		IdleConnTimeout:       time.Minute,
		MaxIdleConnsPerHost:   idleConnections,
		DisableCompression:    true,
	}
}

// request makes one request.
type request func(context.Context, minio.Core) error

// call makes a request that moves some bytes, repeats it after a temporary failure, and explains its error.
func (s *store) call(ctx context.Context, key string, bytes int64, do request) error {
	ctx, cancel := context.WithTimeout(ctx, objstore.Timeout(bytes))
	defer cancel()
	keys, err := s.Keys(ctx)
	if err != nil {
		return fmt.Errorf("%s: %w", s.url(key), err)
	}
	// The library lists without a context, so each call has a client whose transport adds it.
	client, err := minio.NewCore(s.Endpoint.Host, &minio.Options{
		Creds:      credentials.NewStaticV4(keys.ID, keys.Secret, keys.Token),
		Secure:     s.Endpoint.Scheme == "https",
		Region:     s.Region,
		Transport:  callTransport{ctx, s},
		MaxRetries: 1,
	})
	if err != nil {
		return fmt.Errorf("QUEEN_OBJECT_ENDPOINT: %w", err)
	}
	client.SetS3EnableDualstack(strings.Contains(s.Endpoint.Host, ".dualstack."))
	for attempt := 1; ; attempt++ {
		if err = do(ctx, *client); err == nil {
			return nil
		}
		if ctx.Err() != nil {
			return fmt.Errorf("%s: %s has not answered: %w", s.url(key), &s.Endpoint, ctx.Err())
		}
		if attempt == maxAttempts || !isTemporary(err) {
			return fmt.Errorf("%s: %w", s.url(key), s.explain(err, keys))
		}
		select {
		case <-time.After(rand.N(firstPause << attempt)):
		case <-ctx.Done():
		}
	}
}

// callTransport sends the requests of one call.
type callTransport struct {
	ctx   context.Context
	store *store
}

func (t callTransport) RoundTrip(r *http.Request) (*http.Response, error) {
	isListing := r.URL.Query().Has("list-type")
	if isListing {
		r = r.WithContext(t.ctx)
	} else if r.ContentLength >= largeUpload {
		r = r.Clone(r.Context())
		r.Header.Set("Expect", "100-continue")
	}
	next := t.store.transport
	if r.Header.Get("X-Amz-Copy-Source") != "" {
		next = t.store.copies
	}
	response, err := next.RoundTrip(r)
	if err != nil {
		return nil, err
	}
	if r.Method == http.MethodDelete && response.StatusCode == http.StatusOK {
		// S3 answers 204, but the library takes any web page for a success too.
		return nil, errors.Join(errNotS3, response.Body.Close())
	}
	if isListing {
		response.Body = http.MaxBytesReader(nil, response.Body, maxPageBytes)
	}
	return response, nil
}
