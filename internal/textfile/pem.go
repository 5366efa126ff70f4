package textfile

import (
	"bytes"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"os"
)

// ReadPEM returns the text of a file with certificates or keys, in any encoding that Decode reads.
func ReadPEM(path string) ([]byte, error) {
	raw, err := os.ReadFile(path)
	if err != nil {
		return nil, err
	}
	decoded, err := Decode(bytes.NewReader(raw))
	if err == nil {
		raw, err = io.ReadAll(decoded)
	}
	if err != nil {
		return nil, fmt.Errorf("%s: %w", path, err)
	}
	return bytes.ReplaceAll(raw, []byte("\ufeff"), nil), nil // joined files have a byte order mark each
}

// LoadKeyPair is tls.LoadX509KeyPair for files that ReadPEM reads.
func LoadKeyPair(certFile, keyFile string) (tls.Certificate, error) {
	cert, err := ReadPEM(certFile)
	if err != nil {
		return tls.Certificate{}, err
	}
	key, err := ReadPEM(keyFile)
	if err != nil {
		return tls.Certificate{}, err
	}
	pair, err := tls.X509KeyPair(cert, key)
	if err != nil && bytes.Contains(key, []byte("ENCRYPTED")) {
		err = errors.New("the key has a passphrase: remove it with openssl pkey")
	}
	return pair, err
}
