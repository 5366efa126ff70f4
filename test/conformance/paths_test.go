package conformance

import (
	"bufio"
	"bytes"
	"context"
	"flag"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"os/exec"
	"regexp"
	"strings"
	"time"

	"queend/test/harness"
)

// The broker serves a request either on a goroutine or on the event loop's fast path. A connection
// starts on a goroutine and moves to the loop after a small push, pop or ack. The suite runs once
// for each path: this process uses a new connection for every request, and a second process sends
// its pushes, pops, acks and their SQS actions on connections of the loop. The two run concurrently,
// which adds little time because most tests wait.
var throughLoop = flag.Bool("loop", false, "run only through the event loop; without it or -short, the suite starts such a run beside its own")

// loopRoutes are the paths that the event loop serves, for bodies up to loopBytes.
var loopRoutes = regexp.MustCompile(`^/api/v1/(push|ack|ack/batch|ephemeral/(push|pop|ack)|pop|pop/queue/[^/]*(/partition/[^/]*)?)$`)

// loopTargets are the values of X-Amz-Target for which it does the same.
var loopTargets = regexp.MustCompile(`^AmazonSQS\.(Send|Receive|Delete|Change)Message`)

const loopBytes = 32 << 10

// pathTransport picks each request's connection according to the path under test.
type pathTransport struct{ goroutine, loop http.Transport }

func newPathTransport() *pathTransport {
	return &pathTransport{
		goroutine: http.Transport{DisableKeepAlives: true, DisableCompression: true},
		loop:      http.Transport{DialContext: dialLoop, MaxIdleConnsPerHost: 256, DisableCompression: true},
	}
}

// RoundTrip keeps other requests off the loop's connections, which they would move back to
// goroutines.
func (p *pathTransport) RoundTrip(req *http.Request) (*http.Response, error) {
	served := loopRoutes.MatchString(req.URL.EscapedPath()) || loopTargets.MatchString(req.Header.Get("X-Amz-Target"))
	if eager && (req.URL.Path == "/api/v1/push" || strings.HasPrefix(req.Header.Get("X-Amz-Target"), "AmazonSQS.Send")) {
		served = false // only a goroutine can wait until the messages are offloaded
	}
	if *throughLoop && req.ContentLength <= loopBytes && served {
		return p.loop.RoundTrip(req)
	}
	return p.goroutine.RoundTrip(req)
}

// dialLoop returns a connection that the event loop serves. A rejected pop moves it there without
// side effects.
func dialLoop(ctx context.Context, network, address string) (net.Conn, error) {
	conn, err := (&net.Dialer{}).DialContext(ctx, network, address)
	if err != nil {
		return nil, err
	}
	if err := refusedPop(conn); err != nil {
		_ = conn.Close() //nolint:errcheck // the first error is the one to report
		return nil, fmt.Errorf("moving a connection to the event loop: %w", err)
	}
	return conn, nil
}

func refusedPop(conn net.Conn) error {
	if err := conn.SetDeadline(time.Now().Add(bootLimit)); err != nil {
		return err
	}
	if _, err := io.WriteString(conn, "GET /api/v1/pop?batch=x HTTP/1.1\r\nHost: x\r\n\r\n"); err != nil {
		return err
	}
	resp, err := http.ReadResponse(bufio.NewReader(conn), nil)
	if err != nil {
		return err
	}
	if err := resp.Body.Close(); err != nil { // reads the body to its end
		return err
	}
	return conn.SetDeadline(time.Time{})
}

// startLoopRun starts the second run, through the event loop, with the same selection of
// tests and the same broker binary. If that run fails, wait returns its output in the error.
func startLoopRun() (wait func() error) {
	binary, err := harness.Binary()
	if err != nil {
		return func() error { return err }
	}
	args := []string{"-loop"}
	for _, name := range []string{"test.run", "test.skip", "test.count", "test.short", "test.timeout", "test.parallel"} {
		args = append(args, "-"+name+"="+flag.Lookup(name).Value.String())
	}
	var out bytes.Buffer
	cmd := exec.Command(os.Args[0], args...)
	cmd.Stdout, cmd.Stderr = &out, &out
	cmd.Env = append(os.Environ(), harness.BinaryVariable+"="+binary)
	err = cmd.Start()
	return func() error {
		if err == nil {
			err = cmd.Wait()
		}
		if err != nil {
			return fmt.Errorf("%w\n%s", err, &out)
		}
		fmt.Println("through the event loop: pass")
		return nil
	}
}
