package encryption

import (
	"fmt"
	"io"
	"sync"
)

// ivSource generates the ivs of envelopes. Their nonces count up from a random start, which is
// drawn once per run of the broker.
//
// GCM loses confidentiality and integrity when a key is used twice with one nonce. Independent
// random nonces collide with a probability of about n²/2^97, which limits a key to 2^32 messages.
// Counted nonces never repeat within a run, and the ranges of r runs with n messages in all
// overlap with a probability below r·n/2^96. A stored counter would repeat after a restore or in a
// copy of the directory, and derived keys would break R100, which says that the configured key
// itself decrypts an envelope.
type ivSource struct {
	mu    sync.Mutex
	drawn bool
	iv    [ivBytes]byte // the next one
}

// next returns an iv whose nonce this source has not returned before.
func (s *ivSource) next(random io.Reader) (iv [ivBytes]byte, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !s.drawn {
		if _, err := io.ReadFull(random, s.iv[:]); err != nil {
			return iv, fmt.Errorf("broker: encryption iv: %w", err)
		}
		s.drawn = true
	}
	iv = s.iv
	for i := nonceBytes - 1; i >= 0; i-- {
		if s.iv[i]++; s.iv[i] != 0 {
			break
		}
	}
	return iv, nil
}
