package server

import (
	"log/slog"
	"os/signal"
	"syscall"
	"testing"

	"queend/internal/config"
)

// The unit for systemd sends SIGHUP for a reload, with or without TLS.
func TestAReloadWithoutACertificateDoesNotEndTheProcess(t *testing.T) {
	if _, err := loadTLS(&config.Config{}, slog.New(slog.DiscardHandler)); err != nil {
		t.Fatal(err)
	}
	if !signal.Ignored(syscall.SIGHUP) {
		t.Error("SIGHUP would end the process")
	}
}
