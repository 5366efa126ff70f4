package encryption

import "sync"

// A pop must know under the state lock whether it can decrypt a message, and cannot afford to try there. All envelopes
// of one run of a broker have the same key, and their ivs differ only in the low bytes of the nonce. So one trial
// decides for the whole run.

// run is the base64 of an iv's first six and last four bytes.
type run [16]byte

// maxKnownRuns bounds the memory of knownRuns.
const maxKnownRuns = 4096

// knownRuns are runs whose key the keyring has.
type knownRuns struct {
	mu  sync.Mutex
	set map[run]bool
}

// runOf returns the run of an envelope that Encrypt has written.
func runOf(stored []byte) (r run, ok bool) {
	const ivText, afterIV = 24, len(`","authTag":"`) + 24 + len(`"}`)
	if len(stored) < ivText+afterIV {
		return r, false
	}
	iv := stored[len(stored)-afterIV-ivText:][:ivText]
	copy(r[:8], iv)
	copy(r[8:], iv[16:])
	return r, true
}

// CanDecrypt reports whether a key decrypts an envelope that a broker has written. It is cheap enough for the state
// lock.
func (k *Keyring) CanDecrypt(stored []byte) bool {
	r, ok := runOf(stored)
	if !ok || k.known.has(r) {
		return ok
	}
	_, found := k.KeyOf(stored)
	if found {
		k.known.add(r)
	}
	return found
}

func (k *knownRuns) has(r run) bool {
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.set[r]
}

func (k *knownRuns) add(r run) {
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.set == nil || len(k.set) == maxKnownRuns {
		k.set = map[run]bool{}
	}
	k.set[r] = true
}
