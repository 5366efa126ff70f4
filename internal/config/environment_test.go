package config

import (
	"log/slog"
	"reflect"
	"strconv"
	"strings"
	"testing"

	"github.com/golang-jwt/jwt/v5"
	"gotest.tools/v3/assert"
)

// leftovers are the ways in which env files leave a value, which stands for %.
var leftovers = []string{"%\n", "%\r", "%\r\n", " % ", "\t%", `"%"`, `'%'`, "\"%\"\r", "\ufeff%", "% # why", `"%" # it's why`}

func mustLoad(t *testing.T, environ ...string) *Config {
	t.Helper()
	c, err := Parse(environ)
	if err != nil {
		t.Fatalf("%q: %v", environ, err)
	}
	return c
}

func TestEverySettingIsReadAsEnvFilesLeaveIt(t *testing.T) {
	t.Chdir(t.TempDir())
	values := map[string]string{
		"QUEEN_ENCRYPTION_KEY": strings.Repeat("ab", 32), "QUEEN_DATA_DIR": "data", "FILE_BUFFER_DIR": "spool", "QUEEN_TLS_CERT": "c.pem",
		"QUEEN_TLS_KEY": "k.pem", "JWT_ISSUER": "https://id/#a", "JWT_AUDIENCE": "team #1", "QUEEN_POP_MAX_BYTES": "77",
	}
	for _, s := range Settings() {
		if s.Default != "" && values[s.Name] == "" {
			values[s.Name] = s.Default
		}
	}
	load := func(form string) *Config {
		var environ []string
		for name, value := range values {
			environ = append(environ, name+"="+strings.Replace(form, "%", value, 1))
		}
		c := mustLoad(t, environ...)
		c.Values, c.Notices = nil, nil // values hold functions, which never compare equal
		return c
	}
	want := load("%")
	if want.JWT.tokens.Audience != "team #1" || want.Broker.EncryptionKey == nil {
		t.Fatalf("%+v", want)
	}
	for _, form := range leftovers {
		if got := load(form); !reflect.DeepEqual(got, want) {
			t.Errorf("%q:\n got %+v\nwant %+v", form, got, want)
		}
	}
}

func TestAByteOrderMarkBeforeANameDoesNotHideTheVariable(t *testing.T) {
	if c := mustLoad(t, "\ufeffPORT=7000", "QUEEN_FSYNC = never"); c.Port != 7000 || c.Fsync != "never" {
		t.Errorf("port %d, fsync %q", c.Port, c.Fsync)
	}
	if c := mustLoad(t, "PORT=1", "\ufeffPORT=2"); c.Port != 1 {
		t.Errorf("port %d", c.Port)
	}
}

func TestTokensSignedWithTheLiteralOrTheCleanedSecretAreAccepted(t *testing.T) {
	for raw, secrets := range map[string]map[string]bool{
		"sesame\n": {"sesame\n": true, "sesame": true, "": false, "other": false},
		`"sesame"`: {`"sesame"`: true, "sesame": true},
		"a # long": {"a # long": true, "a": false, "": false},
	} {
		verifier, err := mustLoad(t, "JWT_ENABLED=true", "JWT_SECRET="+raw).JWT.verifier(slog.New(slog.DiscardHandler))
		if err != nil {
			t.Fatal(err)
		}
		for secret, want := range secrets {
			token, err := jwt.NewWithClaims(jwt.SigningMethodHS256, jwt.MapClaims{"role": "admin"}).SignedString([]byte(secret))
			if err != nil {
				t.Fatal(err)
			}
			if _, err := verifier.Verify("Bearer " + token); (err == nil) != want {
				t.Errorf("JWT_SECRET=%q, signed with %q: %v", raw, secret, err)
			}
		}
	}
}

func FuzzCleanValue(f *testing.F) {
	for _, form := range leftovers {
		f.Add(form)
	}
	f.Fuzz(func(t *testing.T, raw string) {
		if got := CleanValue(raw); !strings.Contains(raw, got) || got != trimBlanks(got) {
			t.Errorf("%q became %q", raw, got)
		}
	})
}

func TestWholeNumbersAreUnderstoodInOtherSpellings(t *testing.T) {
	const refused = 0
	for text, want := range map[string]int64{
		"1.048576e+06": 1 << 20, "1e6": 1e6, "1E6": 1e6, "2048.0": 2048, "1_000_000": 1e6, "010": 10, "010.0": 10, "7910 #x": 7910,
		"9.007199254740993e15": 1<<53 + 1, "1.5": refused, "1e-3": refused, "1e30": refused, "1e999999999": refused,
		"1.000": refused, "1,000": refused, "4/2": refused, "0x10": refused, "-1e3": refused, "64 MB": refused,
	} {
		c, err := Parse([]string{"QUEEN_MAX_BODY_BYTES=" + text})
		if want == refused {
			assert.ErrorContains(t, err, "QUEEN_MAX_BODY_BYTES")
			continue
		}
		assert.NilError(t, err)
		assert.Equal(t, c.MaxBodyBytes, want, text)
	}
	environ := []string{"PORT=7910 #x", "QUEEN_ZSTD_LEVEL=2.0", "QUEEN_FSYNC=interval:1e3"}
	if c := mustLoad(t, environ...); c.Port != 7910 || c.Broker.ZstdLevel != 2 || c.Broker.SyncInterval.Seconds() != 1 {
		t.Errorf("port %d, level %d, interval %v", c.Port, c.Broker.ZstdLevel, c.Broker.SyncInterval)
	}
	if got := LocalURL(NewEnvironment(environ)); got != "http://127.0.0.1:7910" {
		t.Errorf("health asks %s", got)
	}
}

func TestTheItemsOfAListMayBeQuoted(t *testing.T) {
	want := mustLoad(t, "QUEEN_CORS_ORIGINS=http://a.test,http://b.test", "JWT_SKIP_PATHS=/a,/b", "JWT_SECRET=s")
	for _, form := range []string{`"%a","%b"`, `'%a', '%b'`, `%a,"%b",`} {
		got := mustLoad(t, "QUEEN_CORS_ORIGINS="+strings.NewReplacer("%a", "http://a.test", "%b", "http://b.test").Replace(form),
			"JWT_SKIP_PATHS="+strings.ReplaceAll(form, "%", "/"), "JWT_SECRET=s")
		if !reflect.DeepEqual(got.Origins, want.Origins) || !reflect.DeepEqual(got.JWT.skip, want.JWT.skip) {
			t.Errorf("%s: origins %v, paths %q", form, got.Origins, got.JWT.skip)
		}
	}
}

func FuzzWholeNumber(f *testing.F) {
	for _, seed := range []string{"7", "-7", "1.048576e+06", "1_000", "1 #x", "1e99"} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, text string) {
		got, ok := wholeNumber(text)
		if want, err := strconv.ParseInt(text, 10, 64); err == nil && (!ok || got != want) {
			t.Errorf("%q: %d, %v", text, got, ok)
		}
		if want, err := strconv.ParseFloat(text, 64); err == nil && ok && float64(got) != want {
			t.Errorf("%q: %d", text, got)
		}
	})
}
