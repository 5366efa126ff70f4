package encryption

import (
	"bytes"
	"encoding/json"
)

// An encrypted payload is stored as a JSON object (R100):
//
//	{"encrypted":"<base64>","iv":"<base64, 16 bytes>","authTag":"<base64, 16 bytes>"}
//
// AES-256-GCM without additional data. An object with exactly these three
// string members is taken for one when it is read (R101).
type envelope struct {
	Encrypted string
	IV        string
	AuthTag   string
}

// EnvelopeOverhead bounds what an envelope has besides the encrypted text, in bytes.
const EnvelopeOverhead = 96

// IsEnvelope reports whether a payload has the shape of an encrypted one.
func IsEnvelope(stored []byte) bool {
	var e envelope
	return e.parse(stored)
}

// parse reads an object with exactly the three members of an envelope, each a
// string and each once, in any order.
func (e *envelope) parse(stored []byte) bool {
	// Most payloads are told apart here, without parsing.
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
