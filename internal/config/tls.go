package config

import (
	"crypto/tls"
	"fmt"
	"log/slog"
	"os"
	"sync/atomic"

	"queend/internal/textfile"
)

// Certificate is a TLS certificate that can be reloaded from its files while the
// server accepts connections.
type Certificate struct {
	cert, key string // PEM files
	current   atomic.Pointer[tls.Certificate]
}

// LoadCertificate reads a certificate and its key from PEM files.
func LoadCertificate(cert, key string) (*Certificate, error) {
	c := &Certificate{cert: cert, key: key}
	return c, c.reload()
}

// reload reads the files again. If that fails, the current certificate stays in use.
func (c *Certificate) reload() error {
	pair, err := textfile.LoadKeyPair(c.cert, c.key)
	if err != nil {
		return fmt.Errorf("QUEEN_TLS_CERT %s, QUEEN_TLS_KEY %s: %w", c.cert, c.key, err)
	}
	c.current.Store(&pair)
	return nil
}

// TLS returns the settings of a server that presents the current certificate.
func (c *Certificate) TLS() *tls.Config {
	return &tls.Config{
		MinVersion: tls.VersionTLS12,
		NextProtos: []string{"http/1.1"},
		GetCertificate: func(*tls.ClientHelloInfo) (*tls.Certificate, error) {
			return c.current.Load(), nil
		},
	}
}

// ReloadOn reloads the certificate at every signal until the channel is closed.
func (c *Certificate) ReloadOn(signals <-chan os.Signal, logger *slog.Logger) {
	for range signals {
		if err := c.reload(); err != nil {
			logger.Error("the certificate was not reloaded; the one before stays", "error", err)
			continue
		}
		logger.Info("certificate reloaded", "file", c.cert)
	}
}
