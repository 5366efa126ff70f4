package config

import (
	"encoding/hex"
	"errors"
	"fmt"
	"regexp"
)

// keyInText matches a well-formed key inside other text.
var keyInText = regexp.MustCompile(`\b[[:xdigit:]]{64}\b`)

// setKey parses a comma-separated list of encryption keys. The first encrypts and the
// others only decrypt. Without any valid key the broker runs unencrypted, unless
// QUEEN_ENCRYPTION_REQUIRED is set (R102). A valid key next to an invalid one or other
// text is an error, because a typo in a rotation must not turn encryption off.
func setKey(c *Config, text string) error {
	var keys [][]byte
	bad, why := 0, ""
	for i, item := range listItems(text) {
		key, err := hex.DecodeString(item)
		switch {
		case item == "" && i > 0: // "$NEW,$OLD" when there is no old key
		case len(item) != 64:
			bad, why = i+1, "must be 64 hex chars"
		case err != nil:
			bad, why = i+1, "is not valid hex"
		default:
			keys = append(keys, key)
		}
	}
	switch {
	case len(keys) == 0 && keyInText.MatchString(text):
		return errors.New("there is other text around a key; several keys are separated by commas")
	case len(keys) == 0:
		c.KeyWarning = "QUEEN_ENCRYPTION_KEY " + why + "; encryption DISABLED"
	case bad > 0:
		return fmt.Errorf("key %d of the list %s", bad, why)
	default:
		c.Broker.EncryptionKey, c.Broker.OldEncryptionKeys = keys[0], keys[1:]
	}
	return nil
}

// ReadKeyFile returns the keys in a file as the broker reads it for
// QUEEN_ENCRYPTION_KEY_FILE, the one that encrypts first.
func ReadKeyFile(path string) ([][]byte, error) {
	text, err := ReadSecret(path)
	if err != nil {
		return nil, err
	}
	var c Config
	if err := setKey(&c, text); err != nil {
		return nil, fmt.Errorf("%q: %w", path, err)
	}
	if c.KeyWarning != "" {
		return nil, fmt.Errorf("%q does not hold a key of 64 hex characters", path)
	}
	return append([][]byte{c.Broker.EncryptionKey}, c.Broker.OldEncryptionKeys...), nil
}
