package auth

import (
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"net/url"
	"slices"
	"sync"
	"time"

	"github.com/golang-jwt/jwt/v5"
)

const (
	// refetchPause is the minimum time between fetches, which tokens with unknown ids can trigger.
	refetchPause = 5 * time.Second
	maxKeySet    = 1 << 20
	// maxCandidates bounds the signature checks that one token can cause.
	maxCandidates = 8
)

// keySet caches the keys of a JWKS. It fetches them again when they are stale or a token names an
// unknown key. At most one fetch runs at a time, and a failed one keeps the old keys.
type keySet struct {
	url      *url.URL
	accepted []string // algorithms
	refresh  time.Duration
	client   http.Client
	now      func() time.Time
	log      *slog.Logger

	dropped []droppedKey // by the last successful fetch; only the running fetch uses it

	mu       sync.Mutex // guards what follows
	keys     []*publicKey
	version  uint64        // counts the fetches that succeeded
	fetched  time.Time     // end of the last fetch that succeeded
	tried    time.Time     // end of the last fetch
	failed   bool          // the last fetch failed
	fetching chan struct{} // closed when the running fetch ends; nil when none runs
}

func newKeySet(c *Config, u *url.URL, accepted []string) *keySet {
	return &keySet{
		url: u, accepted: accepted, refresh: c.JWKSRefresh, now: c.Now, log: c.Log,
		client: http.Client{
			Timeout:       c.JWKSTimeout,
			CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
		},
	}
}

// keyLookup is find or findNow.
type keyLookup func(s *keySet, id, alg string) (any, error)

// find returns the keys that fit the algorithm and have the id, or any id if it is "". If no such
// key is cached, it fetches the set first.
func (s *keySet) find(id, alg string) (any, error) {
	key, err := s.findNow(id, alg)
	if err != ErrMustFetch {
		return key, err
	}
	s.update()
	if key, err = s.findNow(id, alg); err != ErrMustFetch {
		return key, err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.failed {
		return nil, ErrKeysUnavailable // the provider may have the key
	}
	return nil, errKeyID
}

// findNow is find without blocking: it returns ErrMustFetch if the key is not cached. Stale keys
// stay in use while a background fetch renews them.
func (s *keySet) findNow(id, alg string) (any, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.refreshIfStale()
	var candidates []jwt.VerificationKey
	err := ErrMustFetch
	for _, k := range s.keys {
		switch {
		case id != "" && k.id != id:
		case k.fits(alg):
			candidates = append(candidates, k.key)
		case id != "":
			err = errSignature // the id belongs to a key of another type
		}
	}
	if len(candidates) == 0 {
		return nil, err
	}
	return jwt.VerificationKeySet{Keys: candidates[:min(len(candidates), maxCandidates)]}, nil
}

// refreshIfStale begins a fetch if the keys are old. mu is held.
func (s *keySet) refreshIfStale() {
	if len(s.keys) > 0 && s.now().Sub(s.fetched) >= s.refresh {
		s.startFetch()
	}
}

// currentVersion identifies the cached keys. A nil set never changes.
func (s *keySet) currentVersion() uint64 {
	if s == nil {
		return 0
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.version
}

// isCurrent reports whether the keys are still those of a version. Like findNow it renews stale
// keys, or a remembered token would outlive a key that the provider has withdrawn.
func (s *keySet) isCurrent(version uint64) bool {
	if s == nil {
		return true
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.refreshIfStale()
	return s.version == version
}

// update fetches the set, or waits for the running fetch. Within refetchPause it does nothing.
func (s *keySet) update() {
	s.mu.Lock()
	s.startFetch()
	done := s.fetching
	s.mu.Unlock()
	if done != nil {
		<-done
	}
}

// startFetch begins a fetch unless one is running or has just ended. mu is held.
func (s *keySet) startFetch() {
	if s.fetching != nil || !s.tried.IsZero() && s.now().Sub(s.tried) < refetchPause {
		return
	}
	s.fetching = make(chan struct{})
	go func() {
		keys, err := s.fetch()
		if err != nil {
			s.log.Warn("the JWKS could not be fetched", "url", s.loggedURL(), "error", err)
		}
		s.mu.Lock()
		defer s.mu.Unlock()
		if s.tried, s.failed = s.now(), err != nil; !s.failed {
			s.keys, s.fetched = keys, s.tried
			s.version++
		}
		close(s.fetching)
		s.fetching = nil
	}()
}

// loggedURL leaves out the user, the password and the query, because each of them can carry a key.
func (s *keySet) loggedURL() string { return s.url.Scheme + "://" + s.url.Host + s.url.EscapedPath() }

func (s *keySet) fetch() ([]*publicKey, error) {
	resp, err := s.client.Get(s.url.String())
	if err != nil {
		return nil, errors.Unwrap(err) // a url.Error, which quotes the URL
	}
	defer resp.Body.Close() //nolint:errcheck // only read from
	if resp.StatusCode != http.StatusOK {
		return nil, fmt.Errorf("status %d", resp.StatusCode)
	}
	body, err := io.ReadAll(io.LimitReader(resp.Body, maxKeySet+1))
	if err != nil {
		return nil, err
	}
	if len(body) > maxKeySet {
		return nil, fmt.Errorf("larger than %d bytes", maxKeySet)
	}
	keys, dropped, err := parseKeys(body, s.accepted)
	if err != nil {
		return nil, err
	}
	if !slices.Equal(dropped, s.dropped) { // log only when the list changes
		for _, k := range dropped {
			s.log.Warn("a key of the JWKS is not used", "kid", k.id, "reason", k.reason)
		}
	}
	s.dropped = dropped
	if len(keys) == 0 {
		s.log.Warn("the JWKS has no key that can be used; every token that needs one is refused", "url", s.loggedURL())
	}
	return keys, nil
}
