package auth

import "strings"

// Checking an RSA signature takes longer than all the rest of a push, and a client sends the same
// token with every request. A Verifier therefore remembers the tokens that it has accepted. It
// never remembers a refusal, so a client without a valid token cannot fill the cache.

const (
	cacheBytes = 16 << 20 // about 15,000 typical tokens
	// cacheOverhead is the memory that a remembered token takes besides its texts.
	cacheOverhead = 256
)

// verdict is what is remembered of an accepted token.
type verdict struct {
	caller   Caller
	validity validity
	keys     uint64 // the version of the key set, from before the signature was checked
}

// recall returns the verdict on a token, unless the keys have been fetched again since. The caller
// must still check its validity.
func (v *Verifier) recall(token string) (verdict, bool) {
	known, ok := v.verdicts.Get(token)
	return known, ok && v.keys.isCurrent(known.keys)
}

func (v *Verifier) remember(token string, accepted verdict) {
	size := cacheOverhead + len(token) + len(accepted.caller.Queues)
	if accepted.caller.Subject != nil {
		size += len(*accepted.caller.Subject)
	}
	v.verdicts.Put(strings.Clone(token), accepted, size) // the token may point into a request
}
