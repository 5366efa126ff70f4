package conformance

import (
	"fmt"
	"net/http"
	"slices"
)

// A test of waking proves nothing unless the request was waiting, so these helpers ask the broker.

// park starts a long poll of a queue, and returns once it waits.
func (e *env) park(q string, params ...string) *pending {
	e.Helper()
	return e.parkAt(q, popPath(q, append(params, patiently(20000))...))
}

// parkAt is like park for any pop that can get messages of q. It also returns if the pop has been
// answered, which a short delay or lease may cause on a busy machine.
func (e *env) parkAt(q, path string) *pending {
	e.Helper()
	before := e.longPolls(q)
	p := e.start("GET", path, "")
	e.eventually(p.what+" waits", func() bool { return e.longPolls(q) > before || len(p.result) > 0 })
	return p
}

// longPolls returns the number of pops that wait for messages of a queue.
func (e *env) longPolls(q string) (n int) {
	e.Helper()
	r := e.get("/api/v1/workers?queue=" + arg(q))
	if r.status == http.StatusNotFound { // the pop has not created the queue yet
		return 0
	}
	for _, w := range r.obj(http.StatusOK).list("workers") {
		n += int(w.num("waiting"))
	}
	return n
}

// awaitNoLongPolls returns once the broker has noticed that the pops of a queue were dropped.
func (e *env) awaitNoLongPolls(q string) {
	e.Helper()
	e.eventually("no pop waits", func() bool { return e.longPolls(q) == 0 })
}

// awaitWaiting returns once one request of a kind waits in a broker that the test has for itself. It
// serves for fetches and for discovery without a matching queue, which no queue counts.
func (e *env) awaitWaiting(b *broker, kind string) {
	e.Helper()
	urls := []string{b.URL}
	if b.cluster != nil {
		for _, m := range b.cluster.Members {
			urls = append(urls, m.URL)
		}
	}
	want := fmt.Sprintf("queend_waiting_requests{kind=%q} 1", kind)
	e.eventually(want, func() bool {
		return slices.ContainsFunc(urls, func(url string) bool { return slices.Contains(newEnv(e.T, url).scrape(), want) })
	})
}
