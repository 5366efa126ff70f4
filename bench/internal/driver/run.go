package driver

import (
	"context"
	"crypto/rand"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"runtime"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"queend/bench/internal/process"
)

// Command is the hidden command with which bench starts itself as the driver of a Go library.
const Command = "drive"

const preparers = 64

// library is a client whose workers get jobs of the type J, and whose calls name a job with an H.
type library[J, H any] struct {
	setup string
	rows  func(r Round) []row[J, H]
	// work runs a worker until ctx ends, and waits for its acks.
	work func(ctx context.Context, r Round, concurrency int, handle handler[J]) error
	// prepared runs after the preparation of a round. It may be nil.
	prepared func() error
}

type handler[J any] func(ctx context.Context, job J, data payload) error

// row is one call. One that only reads checks each response itself, and has no check.
type row[J, H any] struct {
	name        string
	before      func(n int) (H, error)
	given, work handler[J]
	call        func(n int, job H) (H, error)
	check       func(n int, job H) error
}

type payload struct {
	N    int    `json:"n" river:"unique"`
	Text string `json:"text"`
}

var digits = sync.OnceValue(func() string {
	random := make([]byte, 2<<20)
	rand.Read(random)
	return hex.EncodeToString(random)
})

func (r Round) data(n int) payload {
	start := n * r.Bytes % (len(digits()) - r.Bytes)
	return payload{n, digits()[start : start+r.Bytes-len(`{"n":1000000,"text":""}`)]}
}

func (r Round) key(n int) string { return r.Prefix + strconv.Itoa(n) }

// Run is the driver of a Go library: bench drive queend|river HOST:PORT.
func Run(ctx context.Context, args []string, out io.Writer) error {
	if len(args) != 2 {
		return errors.New("it needs a library and an address")
	}
	if args[0] == "river" {
		return serve(ctx, connectRiver, args[1], out)
	}
	return serve(ctx, connectQueend, args[1], out)
}

func serve[J, H any](
	ctx context.Context, connect func(context.Context, string) (library[J, H], error), addr string, out io.Writer,
) error {
	l, err := connect(ctx, addr)
	if err != nil {
		return err
	}
	requests, responses := json.NewDecoder(os.Stdin), json.NewEncoder(out)
	hello, index := Hello{Setup: runtime.Version() + ", " + l.setup}, map[string]int{}
	for i, row := range l.rows(Round{}) {
		hello.Calls, index[row.name] = append(hello.Calls, row.name), i
	}
	var r Round // the requests of the later steps are empty, and leave it as it is
	step := func(response any) error {
		if err := responses.Encode(response); err != nil {
			return err
		}
		return requests.Decode(&r)
	}
	for err = step(hello); err == nil; {
		err = l.round(ctx, r, l.rows(r)[index[r.Call]], step)
	}
	if errors.Is(err, io.EOF) {
		return nil
	}
	return err
}

// round runs the three steps of a round. step sends a response, and waits for the next request.
func (l library[J, H]) round(ctx context.Context, r Round, row row[J, H], step func(response any) error) error {
	jobs, err := l.prepare(ctx, r, row)
	if err != nil {
		return err
	}
	if err := step(struct{}{}); err != nil {
		return err
	}
	var timing Timing
	if row.work != nil {
		timing, err = l.drain(ctx, r, len(jobs), r.Callers, row.work)
	} else {
		before, read := jobs, stopwatch()
		jobs, err = each(r.Count, r.Callers, func(n int) (H, error) { return row.call(n, before[n%len(before)]) })
		timing = read()
	}
	if err != nil {
		return err
	}
	if err := step(timing); err != nil {
		return err
	}
	checked := min(r.Sample, r.Count)
	for i := 0; i < checked && row.check != nil; i++ {
		n := i * (r.Count - 1) / (checked - 1)
		if err := row.check(n, jobs[n]); err != nil {
			return fmt.Errorf("call %d: %w", n, err)
		}
	}
	return step(struct{}{})
}

func (l library[J, H]) prepare(ctx context.Context, r Round, row row[J, H]) (jobs []H, err error) {
	digits()
	switch {
	case row.before == nil:
		return make([]H, 1), nil
	case row.check == nil:
		jobs, err = each(r.Sample, preparers, row.before)
	default:
		jobs, err = each(r.Count, preparers, row.before)
	}
	if err == nil && row.given != nil {
		_, err = l.drain(ctx, r, len(jobs), preparers, row.given)
	}
	if err == nil && l.prepared != nil {
		err = l.prepared()
	}
	return jobs, err
}

// drain runs a worker until it has handled each of a number of jobs once.
func (l library[J, H]) drain(ctx context.Context, r Round, count, concurrency int, handle handler[J]) (Timing, error) {
	ctx, stop := context.WithCancel(ctx)
	defer stop()
	runs, begin := make([]atomic.Int32, count), sync.OnceValue(stopwatch)
	var ended atomic.Int64
	var timing Timing
	err := l.work(ctx, r, concurrency, func(ctx context.Context, job J, data payload) error {
		read := begin()
		runs[data.N].Add(1)
		err := handle(ctx, job, data)
		if ended.Add(1) == int64(count) {
			timing = read()
			stop()
		}
		return err
	})
	for n := 0; n < count && err == nil; n++ {
		if times := runs[n].Load(); times != 1 {
			err = fmt.Errorf("job %d has run %d times", n, times)
		}
	}
	return timing, err
}

// each calls a function with each number below count, from a number of callers.
func each[T any](count, callers int, call func(n int) (T, error)) ([]T, error) {
	returned := make([]T, count)
	var next atomic.Int64
	var g errgroup.Group
	for range callers {
		g.Go(func() (err error) {
			for n := int(next.Add(1) - 1); n < count && err == nil; {
				returned[n], err = call(n)
				n = int(next.Add(1) - 1)
			}
			return err
		})
	}
	return returned, g.Wait()
}

func stopwatch() func() Timing {
	began, cpu := time.Now(), process.OwnCPU()
	return func() Timing {
		return Timing{time.Since(began).Seconds(), float64((process.OwnCPU() - cpu).Microseconds())}
	}
}

// expect returns err, or else an error unless got is what is wanted.
func expect[T comparable](got, want T, err error) error {
	if err == nil && got != want {
		return fmt.Errorf("got %v, want %v", got, want)
	}
	return err
}

// threeSteps reports the progress 1, 2 and 3.
func threeSteps(report func(step int) error) error {
	return errors.Join(report(1), report(2), report(3))
}
