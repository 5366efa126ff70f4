package clients

import (
	"io"
	"maps"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"slices"
	"strings"
	"sync"

	"gotest.tools/v3/assert"

	"queend/client"
	"queend/test/harness"
)

// proxy is what the proxies between the drivers and the brokers share.
type proxy struct {
	isPlain bool // see refuseUpgrades

	mu       sync.Mutex
	upgraded []io.Closer // the multiplexed connections to the brokers
	faults   []*fault
	open     map[*http.Request]bool
	mostOpen int

	intercepts func(*http.Request) bool // may be nil
	respond    http.HandlerFunc         // to those requests
}

// fault handles the requests whose path contains part, until handle reports that it has struck.
type fault struct {
	part   string
	handle faultHandler
	struck bool
}

type faultHandler func(w http.ResponseWriter, req *http.Request, broker http.Handler) (struck bool)

// replaceWith responds in place of the broker.
func replaceWith(respond http.HandlerFunc) faultHandler {
	return func(w http.ResponseWriter, req *http.Request, _ http.Handler) bool {
		respond(w, req)
		return true
	}
}

// connect puts a proxy before each broker.
func (r *rig) connect(brokers ...*harness.Broker) {
	config := client.Config{Attempts: 20, HTTPClient: &http.Client{Transport: &http.Transport{}}}
	r.open = map[*http.Request]bool{}
	for _, b := range brokers {
		target, err := url.Parse(b.URL)
		assert.NilError(r, err)
		broker := httputil.NewSingleHostReverseProxy(target)
		broker.Transport = &http.Transport{}
		broker.ErrorHandler = func(http.ResponseWriter, *http.Request, error) { panic(http.ErrAbortHandler) }
		broker.ModifyResponse = r.noteUpgrade
		server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, req *http.Request) {
			r.serve(w, req, broker)
		}))
		r.Cleanup(server.Close)
		r.proxies, config.URLs = append(r.proxies, server.URL), append(config.URLs, b.URL)
	}
	var err error
	r.direct, err = client.Open(config)
	assert.NilError(r, err)
}

// refuseUpgrades makes every call a request that the proxies see, as faults need. It must precede connect.
func (p *proxy) refuseUpgrades() { p.isPlain = true }

func (p *proxy) noteUpgrade(response *http.Response) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	if response.StatusCode == http.StatusSwitchingProtocols {
		p.upgraded = append(p.upgraded, response.Body)
	}
	return nil
}

// cutUpgraded closes the multiplexed connections, and returns their number.
func (p *proxy) cutUpgraded() (cut int) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, conn := range p.upgraded {
		if conn.Close() == nil {
			cut++
		}
	}
	p.upgraded = nil
	return cut
}

func (p *proxy) serve(w http.ResponseWriter, req *http.Request, broker http.Handler) {
	if p.isPlain && req.Header.Get("Upgrade") != "" {
		req.Header.Del("Upgrade")
		broker.ServeHTTP(w, req)
		return
	}
	f := p.begin(req)
	struck := true // also if the fault cuts the connection, which is a panic
	defer func() {
		p.mu.Lock()
		defer p.mu.Unlock()
		delete(p.open, req)
		if f != nil && !struck {
			f.struck = false
		}
	}()
	if f == nil {
		broker.ServeHTTP(w, req)
		return
	}
	struck = f.handle(w, req, broker)
}

// begin counts a request, and reserves the first fault that waits for it.
func (p *proxy) begin(req *http.Request) *fault {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.open[req] = true
	p.mostOpen = max(p.mostOpen, len(p.open))
	if p.intercepts != nil && p.intercepts(req) {
		return &fault{handle: replaceWith(p.respond)}
	}
	for _, f := range p.faults {
		if !f.struck && strings.Contains(req.URL.Path, f.part) {
			f.struck = true
			return f
		}
	}
	return nil
}

// inject adds a fault. It returns a function that reports whether a request has met it.
func (p *proxy) inject(part string, handle faultHandler) (met func() bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	f := &fault{part: part, handle: handle}
	p.faults = append(p.faults, f)
	return func() bool {
		p.mu.Lock()
		defer p.mu.Unlock()
		return f.struck
	}
}

// intercept makes the proxies respond by themselves to all requests that match.
func (p *proxy) intercept(match func(*http.Request) bool, respond http.HandlerFunc) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.intercepts, p.respond = match, respond
}

// isOpen reports whether a request whose path contains part is under way.
func (p *proxy) isOpen(part string) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return slices.ContainsFunc(slices.Collect(maps.Keys(p.open)), func(req *http.Request) bool {
		return strings.Contains(req.URL.Path, part)
	})
}

// holdResponse calls meanwhile before it passes on the next response that has had an effect, to a path that contains
// part. The test fails if none comes.
func (r *rig) holdResponse(part string, meanwhile func()) {
	met := r.inject(part, func(w http.ResponseWriter, req *http.Request, broker http.Handler) bool {
		response := httptest.NewRecorder()
		broker.ServeHTTP(response, req)
		hasEffect := response.Code == http.StatusOK || response.Code == http.StatusCreated
		if hasEffect {
			meanwhile()
		}
		maps.Copy(w.Header(), response.Header())
		w.WriteHeader(response.Code)
		_, _ = w.Write(response.Body.Bytes()) //nolint:errcheck // the driver may have hung up
		return hasEffect
	})
	r.Cleanup(func() { assert.Check(r, met(), "there was no response to %s", part) })
}

// drop cuts the connection in place of such a response.
func (r *rig) drop(part string) { r.holdResponse(part, func() { panic(http.ErrAbortHandler) }) }
