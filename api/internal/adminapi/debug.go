package adminapi

import (
	"archive/tar"
	"bytes"
	"cmp"
	"compress/gzip"
	"context"
	"encoding/json"
	"fmt"
	"runtime"
	"runtime/pprof"
	"time"

	"queend/api/internal/httpx"
	"queend/internal/engine"
	"queend/internal/state"
)

const (
	maxProfileSeconds = 60
	// scrapeWait is how long an archive waits for the metrics that need the state lock.
	scrapeWait = 2 * time.Second
)

var errDebugBusy = &engine.Refusal{Code: engine.CodeConflict, Text: "another debug archive is being made"}

// The route has no Audit, because it must work without the state lock and the disk.
var _ = Routes.Add("GET /internal/debug", httpx.AdminOnly, httpx.BrokerWide, httpx.Plain(sendDebugArchive),
	httpx.Params("seconds:integer"), httpx.DuringBoot, httpx.Strict)

func sendDebugArchive(r *httpx.Request) {
	seconds := r.Query.Int("seconds", 0)
	if seconds < 0 || seconds > maxProfileSeconds {
		r.Query.Reject("seconds", fmt.Sprintf("must be from 0 to %d", maxProfileSeconds))
	}
	if err := r.Query.Err(); err != nil {
		r.Refuse(err, "debug")
		return
	}
	if !r.Server.Debugging.TryLock() {
		r.Refuse(errDebugBusy, "debug")
		return
	}
	defer r.Server.Debugging.Unlock()
	r.RequestedWait = seconds * state.Second
	gone, stop := r.WatchHangup()
	defer stop()
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	a := debugArchive{server: r.Server, began: time.Now()}
	go func() {
		defer cancel()
		select {
		case <-gone:
		case <-a.server.Stopping():
		case <-ctx.Done():
		}
	}()
	body, err := a.collect(ctx, time.Duration(seconds)*time.Second)
	if err != nil {
		r.Refuse(err, "debug")
		return
	}
	r.Ctx.SetContentType("application/gzip")
	r.SetHeader("Cache-Control", "no-store")
	r.Ctx.Response.SetBodyRaw(body)
}

// debugArchive is made in memory, because the disk may be full. A part that fails becomes a note.
type debugArchive struct {
	server *httpx.Server
	began  time.Time
	tar    *tar.Writer
	err    error // the first of tar
	notes  []string
}

// collect returns the archive. The end of ctx cuts its CPU profile short.
func (a *debugArchive) collect(ctx context.Context, cpu time.Duration) ([]byte, error) {
	var body bytes.Buffer
	zipper := gzip.NewWriter(&body)
	a.tar, a.notes = tar.NewWriter(zipper), []string{}
	// Level 1 groups equal stacks. Level 2 would print the arguments of calls, which may be parts of keys or payloads.
	a.addProfile("goroutines.txt", "goroutine", 1)
	if cpu > 0 {
		a.addMetrics("metrics-before.txt")
		a.addCPU(ctx, cpu)
	}
	a.addMetrics("metrics.txt")
	a.addProfile("heap.pprof", "heap", 0)
	a.addJSON("settings.json", settingsPage{a.server.Settings})
	info := map[string]any{
		"version": a.server.Version, "go": runtime.Version(), "platform": runtime.GOOS + "/" + runtime.GOARCH,
		"time": a.began.UTC(), "notes": a.notes,
	}
	if m := a.server.Member.Load(); m != nil {
		info["member"] = m.Status().Self
	}
	a.addJSON("info.json", info)
	err := cmp.Or(a.err, a.tar.Close(), zipper.Close())
	return body.Bytes(), err
}

func (a *debugArchive) add(name string, content []byte, err error) {
	if err != nil {
		a.notes = append(a.notes, name+" is missing: "+err.Error())
		return
	}
	header := tar.Header{Name: name, Mode: 0o600, Size: int64(len(content)), ModTime: a.began.Truncate(time.Second)}
	a.err = cmp.Or(a.err, a.tar.WriteHeader(&header))
	_, err = a.tar.Write(content)
	a.err = cmp.Or(a.err, err)
}

func (a *debugArchive) addJSON(name string, v any) {
	text, err := json.MarshalIndent(v, "", "  ")
	a.add(name, append(text, '\n'), err)
}

func (a *debugArchive) addProfile(name, kind string, level int) {
	var profile bytes.Buffer
	err := pprof.Lookup(kind).WriteTo(&profile, level)
	a.add(name, profile.Bytes(), err)
}

func (a *debugArchive) addMetrics(name string) {
	ctx, cancel := context.WithTimeout(context.Background(), scrapeWait)
	defer cancel()
	page, whole, err := a.server.Metrics.ScrapeWithin(ctx)
	if !whole {
		a.notes = append(a.notes, name+" lacks the metrics that need the state lock, which did not come in time")
	}
	a.add(name, page, err)
}

func (a *debugArchive) addCPU(ctx context.Context, length time.Duration) {
	var profile bytes.Buffer
	if err := pprof.StartCPUProfile(&profile); err != nil {
		a.add("cpu.pprof", nil, fmt.Errorf("%w, as in a broker that was started with -profile cpu", err))
		return
	}
	select {
	case <-time.After(length):
	case <-ctx.Done():
		a.notes = append(a.notes, "cpu.pprof has ended early, because the broker is stopping or the client has hung up")
	}
	pprof.StopCPUProfile()
	a.add("cpu.pprof", profile.Bytes(), nil)
}
