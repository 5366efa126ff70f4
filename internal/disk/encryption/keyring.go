// Package encryption encrypts stored payloads and error texts as JSON envelopes. Envelopes do not
// name their key, so decryption tries every configured one.
package encryption

import (
	"bytes"
	"crypto/aes"
	"crypto/cipher"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"strings"
	"sync/atomic"

	"queend"
	"queend/internal/queue/header"
	"queend/segment"
)

// Sizes of a key and of an envelope's parts, in bytes (R100).
const (
	keyBytes   = 32
	ivBytes    = 16
	nonceBytes = 12 // the first bytes of the iv
	tagBytes   = 16
)

// Keyring holds the configured keys. It is safe for concurrent use.
type Keyring struct {
	HasKey   bool
	required bool          // data of encrypted queues must not be stored without a key
	ciphers  []cipher.AEAD // the first one encrypts, and all decrypt
	ivs      ivSource
	known    knownRuns
	random   io.Reader
	logger   *slog.Logger

	Undecryptable atomic.Uint64 // how often stored data was read that no key decrypts
}

// NewKeyring returns a keyring that encrypts with key, which may be nil, and also decrypts
// with the old keys.
func NewKeyring(key []byte, old [][]byte, required bool, random io.Reader, logger *slog.Logger) (*Keyring, error) {
	for i := range old {
		if len(old[i]) != keyBytes || len(key) != keyBytes {
			return nil, fmt.Errorf("broker: OldEncryptionKeys[%d] and EncryptionKey must have %d bytes each", i, keyBytes)
		}
	}
	k := &Keyring{HasKey: key != nil, required: required, random: random, logger: logger}
	for _, key := range append([][]byte{key}, old...) {
		// Without a usable key, or where the runtime forbids GCM, Encrypt fails.
		if aead, err := newGCM(key); err == nil && len(key) == keyBytes {
			k.ciphers = append(k.ciphers, aead)
		}
	}
	return k, nil
}

// AllowsPlaintext reports whether queues that ask for encryption store plaintext, because
// there is no key and none is required (R102).
func (k *Keyring) AllowsPlaintext() bool { return !k.HasKey && !k.required }

func newGCM(key []byte) (cipher.AEAD, error) {
	block, err := aes.NewCipher(key)
	if err != nil {
		return nil, err
	}
	return cipher.NewGCM(block)
}

// Encrypt returns a payload's envelope. After an error the payload must not be stored.
func (k *Keyring) Encrypt(payload []byte) ([]byte, error) {
	keys := k.ciphers
	if len(keys) == 0 {
		return nil, fmt.Errorf("broker: no encryption key")
	}
	iv, err := k.ivs.next(k.random)
	if err != nil {
		return nil, err
	}
	encrypted := keys[0].Seal(nil, iv[:nonceBytes], payload, nil)
	text, tag := encrypted[:len(payload)], encrypted[len(payload):]
	stored := make([]byte, 0, base64.StdEncoding.EncodedLen(len(payload))+EnvelopeOverhead)
	stored = append(stored, `{"encrypted":"`...)
	stored = base64.StdEncoding.AppendEncode(stored, text)
	stored = append(stored, `","iv":"`...)
	stored = base64.StdEncoding.AppendEncode(stored, iv[:])
	stored = append(stored, `","authTag":"`...)
	stored = base64.StdEncoding.AppendEncode(stored, tag)
	return append(stored, `"}`...), nil
}

// Decrypt returns the original payload. It returns stored unchanged if that is not an envelope or
// no key decrypts it (R101).
func (k *Keyring) Decrypt(stored []byte) (payload []byte, decrypted bool) {
	payload, _, decrypted = k.open(stored)
	return payload, decrypted
}

// Len returns the number of keys.
func (k *Keyring) Len() int { return len(k.ciphers) }

// KeyOf returns the index of the first key that decrypts an envelope.
func (k *Keyring) KeyOf(stored []byte) (index int, found bool) {
	_, index, found = k.open(stored)
	return index, found
}

func (k *Keyring) open(stored []byte) (payload []byte, index int, decrypted bool) {
	keys := k.ciphers
	if len(keys) == 0 {
		return stored, 0, false
	}
	var e envelope
	if !e.parse(stored) {
		return stored, 0, false
	}
	text, err1 := base64.StdEncoding.DecodeString(e.Encrypted)
	iv, err2 := base64.StdEncoding.DecodeString(e.IV)
	tag, err3 := base64.StdEncoding.DecodeString(e.AuthTag)
	if err1 != nil || err2 != nil || err3 != nil || len(iv) != ivBytes || len(tag) != tagBytes {
		return stored, 0, false
	}
	encrypted := append(text, tag...)
	for i, key := range keys {
		var into []byte
		if i == len(keys)-1 {
			into = encrypted[:0] // a failed attempt wipes its output, so only the last may work in place
		}
		if payload, err := key.Open(into, iv[:nonceBytes], encrypted, nil); err == nil {
			return payload, i, true
		}
	}
	return stored, 0, false
}

// DecryptMessage decrypts m's payload in place, and counts a failure if the broker encrypted it.
func (k *Keyring) DecryptMessage(m *segment.Message) (decrypted bool) {
	if m.Payload, decrypted = k.Decrypt(m.Payload); !decrypted && EncryptedByBroker(m) {
		k.NoteUndecryptable("message " + m.ID.String())
	}
	return decrypted
}

// ErrEncryptionKey means that no configured key decrypts some stored data.
var ErrEncryptionKey = errors.New("stored data cannot be decrypted")

// KeyError explains why stored data does not decrypt.
func (k *Keyring) KeyError() error {
	if !k.HasKey {
		return fmt.Errorf("%w: QUEEN_ENCRYPTION_KEY is missing or malformed", ErrEncryptionKey)
	}
	return fmt.Errorf("%w: it was encrypted with a key that is not in QUEEN_ENCRYPTION_KEY, which takes a list: new,old", ErrEncryptionKey)
}

// NoteUndecryptable counts data that no key decrypts, and logs where the first case was.
func (k *Keyring) NoteUndecryptable(where string) {
	if k.Undecryptable.Add(1) == 1 {
		k.logger.Error("wrong or missing encryption key: data that cannot be decrypted is held back",
			"found", where, "error", k.KeyError())
	}
}

// EncryptedByBroker reports whether the broker itself encrypted a message. The shape
// of a payload does not tell, because clients may push envelopes of their own.
// Format 1 may have the flag on such an envelope too, if it is a replayed dead
// letter. Those replays have no original id.
func EncryptedByBroker(m *segment.Message) bool {
	if !m.Encrypted || m.Gone {
		return false
	}
	letter, hasPrefix := bytes.CutPrefix(m.TxnID, []byte("dlq:"))
	if !hasPrefix {
		return true
	}
	_, notAnID := queend.ParseID(string(letter))
	_, origin := header.SplitOrigin(m.Headers)
	return notAnID != nil || !origin.ID.IsZero()
}

// textWithheld is stored for an error text that must be encrypted and cannot be.
// The dead letter itself must be filed in any case.
const textWithheld = "the error text was not stored because it could not be encrypted"

// EncryptText returns the stored form of the error text in an encrypted queue: an
// envelope, or without a key the text itself, as for payloads (R102).
func (k *Keyring) EncryptText(text string) string {
	if text == "" || k.AllowsPlaintext() {
		return text
	}
	encrypted, err := k.Encrypt([]byte(text))
	if err != nil {
		return textWithheld
	}
	return string(encrypted)
}

// DecryptText returns the error text of a dead letter. Like a payload, it is
// decrypted by its shape, and returned as stored when no key opens it (R101).
func (k *Keyring) DecryptText(stored string) string {
	if !strings.HasPrefix(stored, "{") {
		return stored
	}
	text, _ := k.Decrypt([]byte(stored))
	return string(text)
}
