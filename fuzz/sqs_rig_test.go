package fuzz

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"math/rand/v2"
	"net"
	"net/http"
	"path/filepath"
	"strings"
	"sync/atomic"
	"time"

	"queend/api"
	"queend/internal/broker"
	"queend/internal/engine"
	"queend/log"
)

// sqsRig is a broker with the SQS API on the loopback interface, and a clock that the test moves.
type sqsRig struct {
	config engine.Config
	now    atomic.Int64
	base   string // directory for data directories
	opened uint64

	b      *broker.Broker
	server *api.Server
	served chan error
	url    string
	client http.Client
}

func newSQSRig(base string, s setup) (*sqsRig, error) {
	r := &sqsRig{base: base, served: make(chan error, 1), client: http.Client{Transport: &http.Transport{}, Timeout: time.Minute}}
	r.now.Store(startTime)
	r.config = engine.Config{
		Dir: filepath.Join(base, "0"), Now: r.now.Load, Manual: true, Sync: log.SyncNever, Rand: rand.New(rand.NewPCG(s.Seed, 0)),
		TailBytes: s.TailBytes, SegmentBytes: s.SegmentBytes, DedupCacheBytes: s.DedupCacheBytes,
		CheckpointBytes: s.CheckpointBytes, SealAgeSeconds: s.SealAgeSeconds, CleanupDays: 1,
		StatDisk: func(string) (uint64, uint64, error) { return 1 << 30, 100 << 30, nil },
	}
	return r, r.open()
}

func (r *sqsRig) open() (err error) {
	r.opened++
	if r.b, err = broker.Open(r.config); err != nil {
		return err
	}
	r.server, err = api.New(api.Config{
		SQS: api.SQS{Enabled: true}, Now: r.now.Load, NoConsole: true, Processors: 1, Log: slog.New(slog.DiscardHandler),
	})
	if err != nil {
		return err
	}
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return err
	}
	r.url = "http://" + listener.Addr().String()
	r.server.Attach(r.b)
	go func() { r.served <- r.server.Serve(listener) }()
	_, err = r.call("ListQueues", nil, nil) // the server cannot be stopped before it serves
	return err
}

// close stops the server and the broker. The broker writes no checkpoint if ctx has ended.
func (r *sqsRig) close(ctx context.Context) error {
	r.client.CloseIdleConnections()
	return errors.Join(r.server.Shutdown(context.Background()), <-r.served, r.b.Close(ctx))
}

// restart opens the directory again, or for a crash a copy that was made while the broker ran.
func (r *sqsRig) restart(crash bool) error {
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	if from := r.config.Dir; crash {
		cancel()
		r.config.Dir = filepath.Join(r.base, fmt.Sprint(r.opened))
		if err := copyLive(r.config.Dir, from); err != nil {
			return err
		}
	}
	return errors.Join(r.close(ctx), r.open())
}

func (r *sqsRig) advance(d int64) error {
	r.now.Add(d)
	r.b.Tick()
	return r.b.Timers.Fire()
}

type object = map[string]any

// call sends a request in the JSON protocol. It returns the code of an error with status 400, or else decodes the
// response into answer.
func (r *sqsRig) call(action string, request object, answer any) (code string, err error) {
	body := []byte("{}")
	if request != nil {
		if body, err = json.Marshal(request); err != nil {
			return "", err
		}
	}
	req, err := http.NewRequest(http.MethodPost, r.url, bytes.NewReader(body))
	if err != nil {
		return "", err
	}
	req.Header = http.Header{"X-Amz-Target": {"AmazonSQS." + action}, "Content-Type": {"application/x-amz-json-1.0"}}
	resp, err := r.client.Do(req)
	if err != nil {
		return "", err
	}
	body, err = io.ReadAll(resp.Body)
	switch err = errors.Join(err, resp.Body.Close()); {
	case err != nil:
	case resp.StatusCode == http.StatusBadRequest:
		code, _, _ = strings.Cut(resp.Header.Get("X-Amzn-Query-Error"), ";")
	case resp.StatusCode != http.StatusOK:
		err = fmt.Errorf("%s: status %d: %s", action, resp.StatusCode, body)
	case answer != nil:
		err = json.Unmarshal(body, answer)
	}
	return code, err
}

// must is call for a request on a queue that has to succeed.
func (r *sqsRig) must(action, queue string, request object, answer any) error {
	request["QueueUrl"] = sqsURL(queue)
	code, err := r.call(action, request, answer)
	if code != "" {
		return fmt.Errorf("%s %v: %s", action, request, code)
	}
	return err
}

func sqsURL(queue string) string { return "http://127.0.0.1/000000000000/" + queue }

// sqsResult is the result of one entry. Code is "" if it has succeeded.
type sqsResult struct {
	ID, Code                  string
	MessageID, SequenceNumber string
}

// each carries out an action for some entries, as a batch if there are several.
func (r *sqsRig) each(action, queue string, entries []object) ([]sqsResult, error) {
	results := make([]sqsResult, len(entries))
	if len(entries) == 1 {
		entries[0]["QueueUrl"] = sqsURL(queue)
		code, err := r.call(action, entries[0], &results[0])
		results[0].Code = code
		return results, err
	}
	for i, e := range entries {
		e["Id"] = itoa(i)
	}
	var answer struct{ Successful, Failed []sqsResult }
	err := r.must(action+"Batch", queue, object{"Entries": entries}, &answer)
	for i := range results {
		results[i].Code = "no result"
		for _, got := range append(answer.Successful, answer.Failed...) {
			if got.ID == itoa(i) {
				results[i] = got
			}
		}
	}
	return results, err
}
