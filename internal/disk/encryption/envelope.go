package encryption

import (
	"bytes"
	"encoding/base64"
	"encoding/json"
)

// envelope is the stored form of an encrypted payload (R100):
//
//	{"encrypted":"<base64>","iv":"<base64, 16 bytes>","authTag":"<base64, 16 bytes>"}
//
// The cipher is AES-256-GCM without additional data. Reads treat any object of this shape as an
// envelope (R101).
type envelope struct {
	Encrypted string
	IV        string
	AuthTag   string
}

// EnvelopeOverhead bounds the bytes of an envelope besides the ciphertext.
const EnvelopeOverhead = 96

// IsEnvelope reports whether a payload has the shape of an encrypted one.
func IsEnvelope(stored []byte) bool {
	var e envelope
	return e.parse(stored)
}

// parse accepts an object with exactly the three string members, each once, in any order.
func (e *envelope) parse(stored []byte) bool {
	// Reject most payloads without parsing.
	stored = bytes.TrimLeft(stored, " \t\r\n")
	if len(stored) == 0 || stored[0] != '{' || !bytes.Contains(stored, []byte(`"authTag"`)) {
		return false
	}
	d := json.NewDecoder(bytes.NewReader(stored))
	if t, err := d.Token(); err != nil || t != json.Delim('{') {
		return false
	}
	missing := map[string]*string{"encrypted": &e.Encrypted, "iv": &e.IV, "authTag": &e.AuthTag}
	for d.More() {
		name, err := d.Token()
		if err != nil {
			return false
		}
		key, _ := name.(string)
		to := missing[key]
		value, err := d.Token()
		text, isText := value.(string)
		if err != nil || to == nil || !isText {
			return false
		}
		*to = text
		delete(missing, key)
	}
	_, err := d.Token()
	return err == nil && len(missing) == 0
}

// Mark records that the broker has made an envelope, for a value that is stored without a flag. The mark is a blank
// before it, with which no JSON value of a request begins.
func Mark(stored []byte) []byte {
	if stored[0] == ' ' {
		return stored
	}
	return append([]byte{' '}, stored...)
}

// IsMarked reports whether a value is a result of Mark.
func IsMarked(stored []byte) bool { return bytes.HasPrefix(stored, []byte(" {")) && IsEnvelope(stored) }

// PlainSize returns the size of the payload in an envelope of the broker, or slightly less.
func PlainSize(envelope []byte) int {
	const padding = 2
	return base64.StdEncoding.DecodedLen(len(envelope)-EnvelopeOverhead) - padding
}
