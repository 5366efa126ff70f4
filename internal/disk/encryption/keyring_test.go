package encryption

import (
	"bytes"
	"crypto/aes"
	"crypto/cipher"
	"encoding/base64"
	"encoding/json"
	"strings"
	"testing"
)

// keyringOf returns a keyring whose key repeats one byte; 0 gives one without a key.
func keyringOf(t testing.TB, fill byte) *Keyring {
	var key []byte
	if fill != 0 {
		key = bytes.Repeat([]byte{fill}, 32)
	}
	k, err := NewKeyring(key, nil, false, strings.NewReader(strings.Repeat("0123456789abcdef", 100)), nil)
	if err != nil {
		t.Fatal(err)
	}
	return k
}

func TestR100_TheStoredFormIsAES256GCMUnderThePublishedShape(t *testing.T) {
	stored, err := keyringOf(t, 7).Encrypt([]byte(`{"eur":12}`))
	if err != nil {
		t.Fatal(err)
	}
	var e map[string][]byte
	if err := json.Unmarshal(stored, &e); err != nil || len(e) != 3 {
		t.Fatalf("%s: %v", stored, err)
	}
	if string(e["iv"]) != "0123456789abcdef" || len(e["authTag"]) != 16 {
		t.Errorf("%s", stored)
	}
	block, err := aes.NewCipher(bytes.Repeat([]byte{7}, 32))
	if err != nil {
		t.Fatal(err)
	}
	gcm, err := cipher.NewGCM(block)
	if err != nil {
		t.Fatal(err)
	}
	plain, err := gcm.Open(nil, e["iv"][:12], append(e["encrypted"], e["authTag"]...), nil)
	if err != nil || string(plain) != `{"eur":12}` {
		t.Errorf("%s, %v", plain, err)
	}
}

func TestR101_ReadingDecidesByShape(t *testing.T) {
	b := keyringOf(t, 7)
	stored, err := b.Encrypt([]byte("null"))
	if err != nil {
		t.Fatal(err)
	}
	if plain, decrypted := b.Decrypt(stored); !decrypted || string(plain) != "null" {
		t.Fatalf("%s, %v", plain, decrypted)
	}
	var parts map[string]string
	if err := json.Unmarshal(stored, &parts); err != nil {
		t.Fatal(err)
	}
	reordered := `{ "authTag" : "` + parts["authTag"] + `", "iv":"` + parts["iv"] + `","encrypted":"` + parts["encrypted"] + `" }`
	if plain, decrypted := b.Decrypt([]byte(reordered)); !decrypted || string(plain) != "null" {
		t.Errorf("members in another order: %s", plain)
	}
	text := string(stored)
	short := base64.StdEncoding.EncodeToString([]byte("short"))
	for name, other := range map[string]string{
		"plain":          `{"eur":12}`,
		"no object":      `"authTag"`,
		"another member": strings.TrimSuffix(text, "}") + `,"x":"y"}`,
		"twice":          strings.TrimSuffix(text, "}") + `,"iv":"` + parts["iv"] + `"}`,
		"a missing one":  `{"encrypted":"` + parts["encrypted"] + `","authTag":"` + parts["authTag"] + `"}`,
		"no string":      `{"encrypted":1,"iv":"` + parts["iv"] + `","authTag":"` + parts["authTag"] + `"}`,
		"an object":      `{"encrypted":{"iv":1},"iv":"` + parts["iv"] + `","authTag":"` + parts["authTag"] + `"}`,
		"bad base64":     strings.Replace(text, parts["iv"], "*", 1),
		"short iv":       strings.Replace(text, parts["iv"], short, 1),
		"short tag":      strings.Replace(text, parts["authTag"], short, 1),
		"other tag":      strings.Replace(text, parts["authTag"], parts["iv"], 1),
		"cut":            text[:len(text)-2],
	} {
		if plain, decrypted := b.Decrypt([]byte(other)); decrypted || string(plain) != other {
			t.Errorf("%s: opened as %s", name, plain)
		}
	}
	for name, other := range map[string]*Keyring{"another key": keyringOf(t, 8), "no key": keyringOf(t, 0)} {
		if plain, decrypted := other.Decrypt(stored); decrypted || !bytes.Equal(plain, stored) {
			t.Errorf("%s: opened as %s", name, plain)
		}
	}
}

func TestAnEnvelopeIsNeverMadeWithoutAKeyOrRandomness(t *testing.T) {
	if _, err := keyringOf(t, 0).Encrypt([]byte("1")); err == nil {
		t.Error("sealed without a key")
	}
	b := keyringOf(t, 1)
	b.random = strings.NewReader("short")
	if _, err := b.Encrypt([]byte("1")); err == nil {
		t.Error("sealed without an iv")
	}
}

func TestNoncesCountUpFromOneRandomDraw(t *testing.T) {
	random := strings.NewReader("012345678\xff\xff\xfetail")
	var s ivSource
	for _, want := range []string{"012345678\xff\xff\xfetail", "012345678\xff\xff\xfftail", "012345679\x00\x00\x00tail"} {
		if iv, err := s.next(random); err != nil || string(iv[:]) != want {
			t.Errorf("iv %q, %v; want %q", iv, err, want)
		}
	}
}
