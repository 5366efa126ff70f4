package config

import (
	"strings"
	"testing"

	"gotest.tools/v3/assert"
	"gotest.tools/v3/assert/cmp"
)

func TestNoSettingFallsBackToItsDefault(t *testing.T) {
	for _, s := range Settings() {
		if _, isNumber := wholeNumber(s.Default); !isNumber || s.member {
			continue
		}
		for _, value := range []string{"730d", "-5", "9223372036854775807"} {
			_, err := Parse([]string{s.Name + "=" + value, "QUEEN_OBJECT_URL=file:///bucket", "JWT_SECRET=s"})
			assert.Check(t, cmp.ErrorContains(err, s.Name), "%s=%s", s.Name, value)
		}
	}
}

func TestAnAgeThatWouldOverflowIsRefused(t *testing.T) {
	for _, name := range []string{"PARTITION_CLEANUP_DAYS", "QUEEN_TRACE_RETENTION_S", "QUEEN_TXN_WINDOW_MIN_S"} {
		_, err := Parse([]string{name + "=99999999999999"})
		assert.ErrorContains(t, err, name)
	}
}

func TestBlankSettingsAreTheirDefault(t *testing.T) {
	c, err := Parse([]string{"QUEEN_FSYNC= ", "PORT="})
	if err != nil || c.Port != 6632 || c.Fsync != "always" {
		t.Errorf("port %d, fsync %q, %v", c.Port, c.Fsync, err)
	}
}

func TestBadKeyDisablesEncryptionWithTheKnownWarning(t *testing.T) {
	for value, want := range map[string]string{
		"abc":                    "QUEEN_ENCRYPTION_KEY must be 64 hex chars; encryption DISABLED",
		strings.Repeat("zz", 32): "QUEEN_ENCRYPTION_KEY is not valid hex; encryption DISABLED",
	} {
		c, err := Parse([]string{"QUEEN_ENCRYPTION_KEY=" + value})
		if err != nil || c.KeyWarning != want || c.Broker.EncryptionKey != nil {
			t.Errorf("%q: %q, %v", value, c.KeyWarning, err)
		}
	}
}

func TestOnlyDiskMarksThatWereSetReachTheBroker(t *testing.T) {
	f := func(variable string, high, low int64) {
		t.Helper()
		c, err := Parse([]string{variable})
		if err != nil {
			t.Fatal(err)
		}
		if c.Broker.DiskHighPct != high || c.Broker.DiskLowPct != low {
			t.Errorf("%s: marks %d and %d, want %d and %d", variable, c.Broker.DiskHighPct, c.Broker.DiskLowPct, high, low)
		}
	}
	f("QUEEN_DISK_HIGH_PCT=", 0, 0)
	f("QUEEN_DISK_HIGH_PCT=85", 85, 0)
	f("QUEEN_DISK_LOW_PCT=80", 0, 80)
}

func TestBadSQSSettingsStopTheStart(t *testing.T) {
	for _, setting := range []string{
		"QUEEN_SQS_ACCOUNT=123", "QUEEN_SQS_URL=queue.test", "QUEEN_SQS_URL=https://queue.test/?a", "QUEEN_SQS_URL=https://user@queue.test",
	} {
		name, _, _ := strings.Cut(setting, "=")
		if _, err := Parse([]string{setting}); err == nil || !strings.Contains(err.Error(), name) {
			t.Errorf("%s: %v", setting, err)
		}
	}
}

func TestNoErrorShowsTheSecretsOfAURL(t *testing.T) {
	for _, name := range []string{"QUEEN_SQS_URL", "JWT_JWKS_URL", "QUEEN_OBJECT_URL", "QUEEN_OBJECT_ENDPOINT"} {
		for _, rest := range []string{"u:planted@a.test", "u:a/planted@a.test", "planted@a.test", "a.test?planted"} {
			_, err := Parse([]string{name + "=https://" + rest})
			if err != nil && strings.Contains(err.Error(), "planted") {
				t.Error(err)
			}
		}
	}
}
