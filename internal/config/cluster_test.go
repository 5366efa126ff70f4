package config

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"queend/internal/cluster"
)

var raftToken = "QUEEN_RAFT_TOKEN=" + strings.Repeat("5a", 32)

const unreadableToken = "QUEEN_RAFT_TOKEN_FILE=/nonexistent"

var badMemberSettings = []string{
	"QUEEN_RAFT_TOKEN=hunter2", unreadableToken, "QUEEN_RAFT_TLS_CERT=~/cert.pem", "QUEEN_RAFT_TLS_KEY=key.pem",
	"QUEEN_RAFT_LISTEN=7400", "QUEEN_RAFT_ALLOW_FEWER_VOTERS=maybe",
}

func memberWith(t *testing.T, dir string, environ ...string) (*Config, *cluster.Config, error) {
	t.Helper()
	c, err := Load(environ, dir)
	if err != nil {
		t.Fatal(err)
	}
	m, err := c.Member()
	return c, m, err
}

func TestCL1_ClusterSettingsDoNotStopASingleNode(t *testing.T) {
	used := t.TempDir()
	if err := os.WriteFile(filepath.Join(used, "LOCK"), nil, 0o600); err != nil {
		t.Fatal(err)
	}
	f := func(dir, setting string) {
		t.Helper()
		name, _, _ := strings.Cut(setting, "=")
		c, m, err := memberWith(t, dir, setting)
		if m != nil || err != nil || !slices.Contains(c.Notices, strings.TrimSuffix(name, FileSuffix)+" is ignored: this is a single node") {
			t.Errorf("%s: %v, %v, notices %q", setting, m, err, c.Notices)
		}
	}
	f(used, raftToken)
	for _, setting := range append(badMemberSettings, "QUEEN_RAFT_MAX_CLOCK_SKEW_MS=500") {
		if f(used, setting); setting != unreadableToken {
			f(t.TempDir(), setting)
		}
	}
}

func TestCL20_AWipedMemberDoesNotStartAsASingleNode(t *testing.T) {
	empty := t.TempDir()
	for _, dir := range []string{empty, filepath.Join(empty, "missing")} {
		if _, _, err := memberWith(t, dir, raftToken); !errors.Is(err, cluster.ErrSetup) || !strings.Contains(err.Error(), "queend cluster join") {
			t.Errorf("%s: %v", dir, err)
		}
		if _, _, err := memberWith(t, dir, unreadableToken); !errors.Is(err, cluster.ErrSetup) || !strings.Contains(err.Error(), "cannot be opened") {
			t.Errorf("%s with a secret that is not mounted: %v", dir, err)
		}
	}
	if name, err := FirstEntry(empty); name != "" || err != nil {
		t.Errorf("%q was created (%v)", name, err)
	}
}

func TestAMemberNeedsValidSettings(t *testing.T) {
	dir := t.TempDir()
	if _, _, err := cluster.Join(dir, "127.0.0.1:7402", "127.0.0.1:7401"); err != nil {
		t.Fatal(err)
	}
	if _, _, err := memberWith(t, dir); !errors.Is(err, cluster.ErrSetup) || !strings.Contains(err.Error(), "set QUEEN_RAFT_TOKEN") {
		t.Errorf("without credentials: %v", err)
	}
	for _, setting := range badMemberSettings {
		name, _, _ := strings.Cut(setting, "=")
		_, _, err := memberWith(t, dir, raftToken, setting)
		if !errors.Is(err, cluster.ErrSetup) || !strings.Contains(err.Error(), name[:len("QUEEN_RAFT_TLS")]) || strings.Contains(err.Error(), "hunter2") {
			t.Errorf("%s: %v", setting, err)
		}
	}
	_, m, err := memberWith(t, dir, raftToken, "QUEEN_RAFT_LISTEN=:7402", "QUEEN_RAFT_ALLOW_FEWER_VOTERS=yes")
	if err != nil || m.Credentials == nil || m.Listen != ":7402" || !m.AllowFewerVoters || m.MaxClockSkew != 500*time.Millisecond {
		t.Errorf("%+v, %v", m, err)
	}
}
