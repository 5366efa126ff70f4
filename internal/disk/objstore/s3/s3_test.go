package s3

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"log"
	"math"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"
	"unicode"

	"gotest.tools/v3/assert"

	"queend/internal/disk/objstore"
)

var madeUp = Keys{ID: "made-up-access-key", Secret: "made-up-secret-key", Token: "made-up-session-token"}

func configAt(t *testing.T, endpoint string) Config {
	u, err := url.Parse(endpoint)
	assert.NilError(t, err)
	return Config{Endpoint: *u, Bucket: "bucket", Prefix: "p/", Keys: func(context.Context) (Keys, error) { return madeUp, nil }}
}

// serve starts a mock server on loopback.
func serve(t *testing.T, handler http.HandlerFunc) Config {
	server := httptest.NewServer(handler)
	t.Cleanup(server.Close)
	return configAt(t, server.URL)
}

// respond returns a handler with a fixed response. The headers are pairs of a name and a value.
func respond(status int, body string, headers ...string) http.HandlerFunc {
	return func(w http.ResponseWriter, _ *http.Request) {
		for i := 0; i < len(headers); i += 2 {
			w.Header().Set(headers[i], headers[i+1])
		}
		w.WriteHeader(status)
		fmt.Fprint(w, body)
	}
}

func refuse(status int, code, more string) http.HandlerFunc {
	return respond(status, `<?xml version="1.0" encoding="UTF-8"?><Error><Code>`+code+"</Code>"+more+"</Error>")
}

func object(status int, body string, headers ...string) http.HandlerFunc {
	return respond(status, body, append(headers, "ETag", `"e"`, "Last-Modified", "Mon, 05 Jan 2026 10:00:00 GMT")...)
}

// inTurn passes each request to the next handler, and all further ones to the last.
func inTurn(handlers ...http.HandlerFunc) http.HandlerFunc {
	var count atomic.Int64
	return func(w http.ResponseWriter, r *http.Request) {
		handlers[min(int(count.Add(1)), len(handlers))-1](w, r)
	}
}

func hangUp(http.ResponseWriter, *http.Request) { panic(http.ErrAbortHandler) }

// everyCall makes a call of each kind, all at once.
func everyCall(ctx context.Context, s objstore.Store) []error {
	errs := make([]error, 5)
	var calls sync.WaitGroup
	calls.Go(func() { errs[0] = s.Create(ctx, "key", []byte("data")) })
	calls.Go(func() { _, errs[1] = s.GetRange(ctx, "key", 0, 100) })
	calls.Go(func() { errs[2] = s.List(ctx, "", "", nil) })
	calls.Go(func() { errs[3] = s.Delete(ctx, "key") })
	calls.Go(func() { errs[4] = s.Copy(ctx, "key", "copy") })
	calls.Wait()
	return errs
}

// checkFailure checks that an error is one line without secrets, and says nothing about the object.
func checkFailure(t *testing.T, err error, want string) {
	t.Helper()
	assert.ErrorContains(t, err, want)
	for _, other := range []error{objstore.ErrNotFound, objstore.ErrExists, io.EOF, io.ErrUnexpectedEOF} {
		assert.Assert(t, !errors.Is(err, other), err)
	}
	text := err.Error()
	assert.Assert(t, len(text) < 700 && !strings.Contains(text, "made-up"), text)
	assert.Assert(t, !strings.ContainsFunc(text, func(r rune) bool { return !unicode.IsPrint(r) }), "%q", text)
}

func TestErrorsNameTheirCause(t *testing.T) {
	t.Parallel()
	var cases sync.WaitGroup
	defer cases.Wait()
	f := func(c Config, want string) {
		cases.Go(func() {
			t.Run(want, func(t *testing.T) {
				for _, err := range everyCall(t.Context(), New(c)) {
					checkFailure(t, err, want)
				}
			})
		})
	}
	f(serve(t, refuse(403, "InvalidAccessKeyId", "")), "check AWS_ACCESS_KEY_ID")
	f(serve(t, refuse(403, "SignatureDoesNotMatch", "")), "check AWS_SECRET_ACCESS_KEY")
	f(serve(t, refuse(400, "ExpiredToken", "")), "renew AWS_SESSION_TOKEN")
	f(serve(t, refuse(403, "AccessDenied", "<Message>no s3:PutObject</Message>")), "bucket (AccessDenied: no s3:PutObject)")
	f(serve(t, refuse(404, "NoSuchBucket", "")), "the bucket does not exist")
	f(serve(t, refuse(400, "AuthorizationHeaderMalformed", "<Region>eu-west-1</Region>")), "is in eu-west-1, not in us-east-1")
	f(serve(t, refuse(301, "PermanentRedirect", "")), "correct AWS_REGION")
	f(serve(t, refuse(307, "TemporaryRedirect", "")), "correct AWS_REGION")
	f(serve(t, refuse(403, "InvalidObjectState", "")), "has been archived")
	f(serve(t, refuse(403, "RequestTimeTooSkewed", "")), "set the clock")
	f(serve(t, refuse(503, "SlowDown", "")), "throttling")
	f(serve(t, refuse(409, "ConditionalRequestConflict", "")), "another request is writing")
	f(serve(t, refuse(400, "Odd", "<Message>a\n\u009b2J\u202e "+madeUp.Token+strings.Repeat("x", 5000)+"</Message>")), "(Odd: a 2J ********x")

	f(serve(t, respond(404, "<html>Not Found</html>")), "not answer like an S3 server (status 404)")
	f(serve(t, respond(200, "<html>Welcome</html>")), "not answer like an S3 server")
	f(serve(t, respond(200, `{"ok": true}`)), "not answer like an S3 server")
	f(serve(t, respond(200, "")), "not answer like an S3 server")
	f(serve(t, respond(302, "", "Location", "/login")), "not answer like an S3 server (status 302)")
	f(serve(t, respond(502, "Bad Gateway")), "is unavailable")
	f(serve(t, hangUp), "broke off")

	plainText := serve(t, hangUp)
	plainText.Endpoint.Scheme = "https"
	f(plainText, "does not speak TLS")

	untrusted := httptest.NewUnstartedServer(nil)
	untrusted.Config.ErrorLog = log.New(io.Discard, "", 0)
	untrusted.StartTLS()
	t.Cleanup(untrusted.Close)
	f(configAt(t, untrusted.URL), "SSL_CERT_FILE")

	stopped := httptest.NewServer(nil)
	stopped.Close()
	f(configAt(t, stopped.URL), "(QUEEN_OBJECT_ENDPOINT) cannot be reached")
}

func TestOnlyTemporaryFailuresAreRepeated(t *testing.T) {
	t.Parallel()
	create := func(first http.HandlerFunc) error {
		return New(serve(t, inTurn(first, object(200, "")))).Create(t.Context(), "key", []byte("data"))
	}
	assert.NilError(t, create(refuse(409, "ConditionalRequestConflict", "")))
	assert.NilError(t, create(refuse(503, "SlowDown", "")))
	assert.NilError(t, create(refuse(400, "RequestTimeout", "")))
	assert.NilError(t, create(hangUp))
	assert.ErrorIs(t, create(refuse(412, "PreconditionFailed", "")), objstore.ErrExists)
	assert.ErrorContains(t, create(refuse(403, "AccessDenied", "")), "denied")
}

func TestALargeUploadLearnsWhyItIsRefused(t *testing.T) {
	s := New(serve(t, func(w http.ResponseWriter, r *http.Request) {
		assert.Check(t, r.Header.Get("Expect") == "100-continue")
		refuse(412, "PreconditionFailed", "")(w, r)
	}))
	assert.ErrorIs(t, s.Create(t.Context(), "key", make([]byte, 16<<20)), objstore.ErrExists)
}

func TestEveryCallEndsWithItsContext(t *testing.T) {
	t.Parallel()
	s := New(serve(t, func(http.ResponseWriter, *http.Request) { <-t.Context().Done() }))
	ctx, cancel := context.WithTimeout(t.Context(), 50*time.Millisecond)
	defer cancel()
	for _, err := range everyCall(ctx, s) {
		assert.ErrorIs(t, err, context.DeadlineExceeded)
	}
}

func TestAnUploadHasItsConditionDigestEncryptionAndRegion(t *testing.T) {
	requests := make(chan *http.Request, 1)
	c := serve(t, func(w http.ResponseWriter, r *http.Request) {
		requests <- r
		object(200, "")(w, r)
	})
	c.Region, c.Encryption, c.KMSKey = "eu-west-1", KMS, "alias/backup"
	assert.NilError(t, New(c).Create(t.Context(), "a/key", []byte("data")))
	r := <-requests
	assert.Equal(t, r.URL.String(), "/bucket/p/a/key")
	for name, want := range map[string]string{
		"If-None-Match": "*", "X-Amz-Server-Side-Encryption": "aws:kms", "X-Amz-Server-Side-Encryption-Aws-Kms-Key-Id": "alias/backup",
		"X-Amz-Security-Token": madeUp.Token, "X-Amz-Content-Sha256": "UNSIGNED-PAYLOAD", "Content-Length": "4",
		"Content-Md5": "jXd/OF09/siBXSD3SWAm3A==",
	} {
		assert.Equal(t, r.Header.Get(name), want)
	}
	for _, signed := range []string{"/eu-west-1/s3/", "content-md5"} {
		assert.Assert(t, strings.Contains(r.Header.Get("Authorization"), signed), signed)
	}
}

var copied = respond(200, `<?xml version="1.0" encoding="UTF-8"?>   <CopyObjectResult><ETag>"e"</ETag></CopyObjectResult>`)

func TestACopyNamesItsSourceAndEncryption(t *testing.T) {
	requests := make(chan *http.Request, 1)
	c := serve(t, func(w http.ResponseWriter, r *http.Request) {
		requests <- r
		copied(w, r)
	})
	c.Encryption, c.KMSKey = KMS, "alias/backup"
	assert.NilError(t, New(c).Copy(t.Context(), "a/b+c?", "d/e"))
	r := <-requests
	assert.Equal(t, r.Method+" "+r.URL.String(), "PUT /bucket/p/d/e")
	for name, want := range map[string]string{
		"X-Amz-Copy-Source": "bucket/p/a/b%2Bc%3F", "X-Amz-Server-Side-Encryption": "aws:kms",
		"X-Amz-Server-Side-Encryption-Aws-Kms-Key-Id": "alias/backup",
	} {
		assert.Equal(t, r.Header.Get(name), want)
	}
}

func TestACopyIsCompleteOrFails(t *testing.T) {
	t.Parallel()
	f := func(handlers ...http.HandlerFunc) error {
		return New(serve(t, inTurn(handlers...))).Copy(t.Context(), "key", "copy")
	}
	checkFailure(t, f(refuse(200, "InternalError", "")), "InternalError")
	cancelled := respond(200, `<?xml version="1.0" encoding="UTF-8"?>   `, "X-Amz-Request-Id", "1")
	checkFailure(t, f(cancelled), "without a result")
	assert.NilError(t, f(cancelled, copied))
	assert.NilError(t, f(refuse(200, "InternalError", ""), refuse(200, "SlowDown", ""), copied))
	assert.NilError(t, f(respond(200, "<CopyObjectResult><ETag>e</ETag>", "Content-Length", "500"), copied))
	assert.ErrorIs(t, f(refuse(200, "AccessDenied", ""), copied), objstore.ErrDenied)
	assert.ErrorIs(t, f(refuse(404, "NoSuchKey", ""), copied), objstore.ErrNotFound)
	assert.ErrorIs(t, f(refuse(400, "InvalidArgument", ""), refuse(404, "NoSuchKey", "")), objstore.ErrNotFound)
	checkFailure(t, f(refuse(400, "InvalidArgument", ""), object(200, "x")), "InvalidArgument")
}

func TestOnlyACopyMayBeSilentForLong(t *testing.T) {
	t.Parallel()
	arrived, complete := make(chan struct{}, 2), make(chan struct{})
	s := New(serve(t, func(w http.ResponseWriter, r *http.Request) {
		arrived <- struct{}{}
		<-complete
		copied(w, r)
	})).(*store)
	s.transport.ResponseHeaderTimeout /= 1000
	s.copies.ResponseHeaderTimeout /= 1000
	result := make(chan error)
	go func() { result <- s.Copy(t.Context(), "key", "copy") }()
	<-arrived
	assert.Check(t, s.Delete(t.Context(), "key") != nil)
	close(complete)
	assert.NilError(t, <-result)
}

func TestAReadIsCompleteOrFails(t *testing.T) {
	t.Parallel()
	get := func(offset, length int64, handler http.HandlerFunc) (string, error) {
		data, err := New(serve(t, handler)).GetRange(t.Context(), "key", offset, length)
		assert.Equal(t, cap(data), len(data))
		return string(data), err
	}
	gives := func(offset, length int64, handler http.HandlerFunc, want string) {
		t.Helper()
		data, err := get(offset, length, handler)
		assert.NilError(t, err)
		assert.Equal(t, data, want)
	}
	fails := func(offset, length int64, handler http.HandlerFunc, want string) {
		t.Helper()
		_, err := get(offset, length, handler)
		checkFailure(t, err, want)
	}
	gives(2, math.MaxInt64, object(206, "234", "Content-Range", "bytes 2-4/5"), "234")
	gives(0, 10, object(200, "01234"), "01234")
	gives(5, 10, refuse(416, "InvalidRange", ""), "")
	fails(2, 10, object(206, "23", "Content-Range", "bytes 2-4/5", "Content-Length", "3"), "broke off")
	fails(2, 10, object(206, "23", "Content-Range", "bytes 2-3/5"), "another part")
	fails(2, 10, object(200, "01234"), "another part")
	_, err := get(0, 1, refuse(404, "NoSuchKey", ""))
	assert.ErrorIs(t, err, objstore.ErrNotFound)
}

func TestParallelCallsKeepTheirConnections(t *testing.T) {
	t.Parallel()
	const reads, uploads = 16, 8
	chunk := strings.Repeat("x", 1<<20)
	var connections sync.Map
	var arrived sync.WaitGroup
	s := New(serve(t, func(w http.ResponseWriter, r *http.Request) {
		connections.Store(r.RemoteAddr, true)
		arrived.Done()
		arrived.Wait()
		if r.Method == http.MethodGet {
			object(206, chunk, "Content-Range", "bytes 0-1048575/67108864", "Content-Length", "1048576")(w, r)
		} else {
			object(200, "")(w, r)
		}
	}))
	for range 2 {
		arrived.Add(reads + uploads)
		var calls sync.WaitGroup
		for range reads {
			calls.Go(func() {
				_, err := s.GetRange(t.Context(), "key", 0, 1<<20)
				assert.Check(t, err)
			})
		}
		for range uploads {
			calls.Go(func() { assert.Check(t, s.Put(t.Context(), "key", nil)) })
		}
		calls.Wait()
	}
	count := 0
	for range connections.Range {
		count++
	}
	// On a busy machine, net/http now and then gives up a connection by itself.
	assert.Assert(t, count < reads+uploads+4, count)
}

func FuzzARangeIsNeverLargerThanWhatWasAskedFor(f *testing.F) {
	f.Add("bytes 2-4/5", "3", uint32(2), uint32(10))
	f.Add("", "5", uint32(0), uint32(10))
	f.Fuzz(func(t *testing.T, contentRange, contentLength string, offset, length uint32) {
		header := http.Header{"Etag": {"e"}, "Content-Range": {contentRange}, "Content-Length": {contentLength}}
		size, err := rangeSize(header, int64(offset), int64(length))
		assert.Assert(t, size >= 0 && size <= int64(length), err)
	})
}

// page is a response to a listing. As in S3, the folders follow the objects.
func page(next string, names ...string) http.HandlerFunc {
	var objects, folders string
	for _, name := range names {
		if strings.HasSuffix(name, "/") {
			folders += "<CommonPrefixes><Prefix>p/" + name + "</Prefix></CommonPrefixes>"
		} else {
			objects += "<Contents><Key>p/" + name + "</Key><Size>1</Size></Contents>"
		}
	}
	return respond(200, fmt.Sprintf("<ListBucketResult><Name>bucket</Name><IsTruncated>%t</IsTruncated>"+
		"<NextContinuationToken>%s</NextContinuationToken>%s%s</ListBucketResult>", next != "", next, objects, folders))
}

func TestAListingIsCompleteAndSortedOrFails(t *testing.T) {
	t.Parallel()
	list := func(after string, pages map[string]http.HandlerFunc) (names string, err error) {
		s := New(serve(t, func(w http.ResponseWriter, r *http.Request) {
			pages[cmp.Or(r.FormValue("continuation-token"), r.FormValue("start-after"))](w, r)
		}))
		err = s.List(t.Context(), "", after, func(e objstore.Entry) error {
			names += e.Name + " "
			return nil
		})
		return names, err
	}
	names, err := list("a/", map[string]http.HandlerFunc{
		"p/a/": page("2", "a/", "b-", "b/", "c", "d/"), "2": page("3"), "3": page("", "d/", "e"),
	})
	assert.NilError(t, err)
	assert.Equal(t, names, "b- b/ c d/ e ")

	fails := func(second http.HandlerFunc, want string) {
		t.Helper()
		names, err := list("", map[string]http.HandlerFunc{"": page("2", "", "b"), "2": second})
		checkFailure(t, err, want)
		assert.Equal(t, names, "b ")
	}
	fails(page("", "a"), "does not list keys in order")
	fails(page("2", "c"), "not answer like an S3 server")
	fails(respond(200, "<ListBucketResult><Name>bucket</Name>", "Content-Length", "500"), "broke off")
}

func TestTheKeysOfARoleAreFetchedOnce(t *testing.T) {
	expiry := time.Now().Add(time.Hour).Format(time.RFC3339)
	c := serve(t, inTurn(
		respond(404, ""),
		respond(200, `{"AccessKeyId": "a", "SecretAccessKey": "b", "Token": "c", "Expiration": "`+expiry+`"}`),
		hangUp,
	))
	// These variables make the library ask the mock and nothing else.
	t.Setenv("AWS_CONTAINER_CREDENTIALS_FULL_URI", c.Endpoint.String())
	t.Setenv("AWS_EC2_METADATA_DISABLED", "true")
	for _, name := range []string{
		"AWS_WEB_IDENTITY_TOKEN_FILE", "AWS_CONTAINER_CREDENTIALS_RELATIVE_URI", "AWS_CONTAINER_AUTHORIZATION_TOKEN",
		"AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE",
	} {
		t.Setenv(name, "")
	}
	role := RoleKeys()
	_, err := role(t.Context())
	checkFailure(t, err, "QUEEN_OBJECT_USE_ROLE")
	for range 2 {
		keys, err := role(t.Context())
		assert.NilError(t, err)
		assert.Equal(t, keys, Keys{"a", "b", "c"})
	}
}

func TestTheProbeNamesRefusedConditionalWritesAndSpacesThoseOfItsKey(t *testing.T) {
	t.Parallel()
	var accepted []time.Time
	s := New(serve(t, func(w http.ResponseWriter, r *http.Request) {
		if r.Header.Get("If-None-Match") != "" {
			refuse(http.StatusNotImplemented, "NotImplemented", "")(w, r)
			return
		}
		accepted = append(accepted, time.Now())
		object(map[string]int{"PUT": http.StatusOK, "DELETE": http.StatusNoContent}[r.Method], "")(w, r)
	}))
	assert.ErrorContains(t, objstore.Probe(t.Context(), s, "probe"), "refuses conditional writes")
	assert.Equal(t, len(accepted), 2)
	assert.Assert(t, accepted[1].Sub(accepted[0]) > time.Second)
}

func TestArchivedObjectsAreNamedInListingsAndReads(t *testing.T) {
	listing := "<ListBucketResult><Name>bucket</Name>"
	for _, class := range []string{"DEEP_ARCHIVE", "GLACIER", "GLACIER_IR", "STANDARD"} {
		listing += fmt.Sprintf("<Contents><Key>p/%s</Key><StorageClass>%[1]s</StorageClass></Contents>", class)
	}
	s := New(serve(t, inTurn(respond(200, listing+"</ListBucketResult>"), refuse(403, "InvalidObjectState", ""))))
	var archived []bool
	assert.NilError(t, s.List(t.Context(), "", "", func(e objstore.Entry) error {
		archived = append(archived, e.Archived)
		return nil
	}))
	assert.DeepEqual(t, archived, []bool{true, true, false, false})
	_, err := s.GetRange(t.Context(), "GLACIER", 0, 1)
	assert.ErrorIs(t, err, objstore.ErrArchived)
}

func TestAListingAsksForTheTierOfOldObjectsInIntelligentTiering(t *testing.T) {
	listing := "<ListBucketResult><Name>bucket</Name>"
	for key, age := range map[string]time.Duration{"archived": 90, "gone": 90, "new": 88, "online": 90} {
		listing += fmt.Sprintf("<Contents><Key>p/%s</Key><LastModified>%s</LastModified>"+
			"<StorageClass>INTELLIGENT_TIERING</StorageClass></Contents>",
			key, time.Now().Add(-age*24*time.Hour).Format(time.RFC3339))
	}
	var heads atomic.Int64
	s := New(serve(t, func(w http.ResponseWriter, r *http.Request) {
		if r.Method != http.MethodHead {
			respond(200, listing+"</ListBucketResult>")(w, r)
			return
		}
		heads.Add(1)
		map[string]http.HandlerFunc{
			"archived": object(200, "1", "X-Amz-Archive-Status", "ARCHIVE_ACCESS"),
			"gone":     respond(404, ""),
			"online":   object(200, "1"),
		}[strings.TrimPrefix(r.URL.Path, "/bucket/p/")](w, r)
	}))
	for _, wantHeads := range []int64{3, 2} { // the object that is online is remembered
		var archived []bool
		assert.NilError(t, s.List(t.Context(), "", "", func(e objstore.Entry) error {
			archived = append(archived, e.Archived)
			return nil
		}))
		assert.DeepEqual(t, archived, []bool{true, true, false, false})
		assert.Equal(t, heads.Swap(0), wantHeads)
	}
}

func TestAnObjectWhoseKMSKeyIsUnusableIsDenied(t *testing.T) {
	for code, denied := range map[string]bool{"KMS.DisabledException": true, "KMS.ThrottlingException": false} {
		_, err := New(serve(t, refuse(400, code, ""))).GetRange(t.Context(), "key", 0, 1)
		checkFailure(t, err, code)
		assert.Equal(t, objstore.IsDenied(err), denied)
	}
}
