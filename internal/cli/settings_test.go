package cli

import (
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"golang.org/x/text/encoding/unicode"

	"queend/internal/cli/exit"
	"queend/internal/cluster"
	"queend/internal/config"
)

// fileWith writes a file, and the directories above it, and returns its path.
func fileWith(t *testing.T, path, content string) string {
	t.Helper()
	if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(path, []byte(content), 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

func inUTF16(t *testing.T, text string, order unicode.Endianness, bom unicode.BOMPolicy) string {
	t.Helper()
	encoded, err := unicode.UTF16(order, bom).NewEncoder().String(text)
	if err != nil {
		t.Fatal(err)
	}
	return encoded
}

// stopsNaming checks that the environment is refused with the name of a variable.
func stopsNaming(t *testing.T, name string, environ ...string) (stderr string) {
	t.Helper()
	if strings.HasPrefix(name, "QUEEN_RAFT_") { // a single node ignores these
		member := t.TempDir()
		if _, _, err := cluster.Join(member, "127.0.0.1:7402", "127.0.0.1:7401"); err != nil {
			t.Fatal(err)
		}
		environ = append(environ, "QUEEN_DATA_DIR="+member)
	}
	code, _, stderr := start(t, environ, "config")
	if code != exit.Usage || !strings.Contains(stderr, name) {
		t.Errorf("%q: exit %d, %q", environ, code, stderr)
	}
	return stderr
}

func TestValuesThatAreNotUnderstoodStopTheStart(t *testing.T) {
	t.Chdir(t.TempDir())
	for _, pair := range []string{
		"DEFAULT_SUBSCRIPTION_MODE=nwe", `DEFAULT_SUBSCRIPTION_MODE="new`, "QUEEN_BIND_ADDR=a b", `QUEEN_DATA_DIR="data`, "FILE_BUFFER_DIR=a\nb",
	} {
		name, _, _ := strings.Cut(pair, "=")
		stopsNaming(t, name, pair)
	}
}

func TestADirectoryWithALineEndInItsNameStaysInUse(t *testing.T) {
	t.Chdir(t.TempDir())
	fileWith(t, "data\r/FORMAT", "")
	fileWith(t, "data/lost+found/x", "")
	if c := mustLoad(t, "QUEEN_DATA_DIR=data\r"); c.Broker.Dir != "data\r" || !strings.Contains(strings.Join(c.Notices, ""), "QUEEN_DATA_DIR") {
		t.Errorf("%q, notices %q", c.Broker.Dir, c.Notices)
	}
	fileWith(t, "data/FORMAT", "")
	stopsNaming(t, "QUEEN_DATA_DIR", "QUEEN_DATA_DIR=data\r")
	if got, _ := shownConfig(t, []string{"QUEEN_DATA_DIR=data\r"}, "-data", "other\r"); got["QUEEN_DATA_DIR"] != [2]string{"other", config.FromFlag} {
		t.Errorf("%q", got["QUEEN_DATA_DIR"])
	}
	fileWith(t, "queen-data/FORMAT", "")
	stopsNaming(t, "QUEEN_DATA_DIR", "\ufeffQUEEN_DATA_DIR=data")
}

func TestEverySecretCanComeFromAFile(t *testing.T) {
	t.Chdir(t.TempDir())
	secret := strings.Repeat("ab", 32)
	for _, s := range config.Settings() {
		if !s.Secret {
			continue
		}
		name := s.Name + config.FileSuffix
		for _, content := range []string{secret, secret + "\n", "\ufeff" + secret + "\r\n", inUTF16(t, secret+"\r\n", unicode.LittleEndian, unicode.UseBOM)} {
			fileWith(t, "secret", content)
			for _, v := range mustLoad(t, name+"=secret\r", "JWT_ENABLED=false").Values {
				if v.Name == s.Name && (v.Text != secret || v.Source != config.FromFile || v.Redacted() != config.Masked) {
					t.Errorf("%s with %q: %q from %s", name, content, v.Text, v.Source)
				}
			}
		}
		mustLoad(t, name+"=secret", s.Name+"="+secret, "JWT_ENABLED=false")
		said := stopsNaming(t, name, name+"=secret", s.Name+"=other") + stopsNaming(t, name, name+"="+secret) +
			stopsNaming(t, name, name+"="+fileWith(t, "empty", "\n")) + stopsNaming(t, name, name+"=/dev/zero")
		if strings.Contains(said, secret) {
			t.Errorf("the secret is in %q", said)
		}
	}
	stopsNaming(t, "QUEEN_ENCRYPTION_KEY_FILE", "QUEEN_ENCRYPTION_KEY_FILE="+fileWith(t, "short", "abc"))
}

func TestCommandsReadTheirVariablesAsEnvFilesLeaveThem(t *testing.T) {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Header.Get("Authorization") != "Bearer a.b.c" {
			w.WriteHeader(http.StatusUnauthorized)
			return
		}
		http.Error(w, `{"queues":[]}`, http.StatusOK)
	}))
	defer server.Close()
	file := fileWith(t, filepath.Join(t.TempDir(), "token"), "a.b.c\r\n")
	for _, form := range leftovers {
		left := func(value string) string { return strings.Replace(form, "%", value, 1) }
		for _, token := range []string{"QUEEND_TOKEN=" + left("a.b.c"), "QUEEND_TOKEN_FILE=" + left(file)} {
			if code, _, stderr := start(t, []string{"QUEEND_URL=" + left(server.URL), token}, "queues"); code != exit.OK {
				t.Errorf("%q: exit %d, %s", token, code, stderr)
			}
		}
	}
	for _, pair := range []string{"QUEEND_URL=nonsense", "QUEEND_TOKEN=a\nb", "QUEEND_TOKEN_FILE=" + file + ".missing"} {
		name, _, _ := strings.Cut(pair, "=")
		if code, _, stderr := start(t, []string{"QUEEND_URL=" + server.URL, pair}, "queues"); code != exit.Usage || !strings.Contains(stderr, name) {
			t.Errorf("%q: exit %d, %s", pair, code, stderr)
		}
	}
}

func TestANewPathThatLooksLikeAMistakeStopsTheStart(t *testing.T) {
	for path, cause := range map[string]string{
		"d7 #prod": "comment", "d7\t#prod/eu": "comment", `"d7" #prod`: "comment", "~/qd": "no shell", "~": "no shell", "~ann/qd": "no shell",
		"$HOME/x": "variable", "a/${STAGE}/x": "variable", "a/$(POD_NAME)": "variable", "%APPDATA%/x": "variable",
		"“qd”": "quote", "‘a/qd’": "quote", "„qd“": "quote", "`pwd`/qd": "quote", `qd\n`: "line end", `qd\r`: "line end",
	} {
		t.Chdir(t.TempDir())
		for _, s := range config.Settings() {
			if s.Path || strings.HasSuffix(s.Name, config.FileSuffix) {
				if said := stopsNaming(t, s.Name, s.Name+"="+path); !strings.Contains(strings.ReplaceAll(said, path, ""), cause) {
					t.Errorf("%s=%s: %q does not mention %q", s.Name, path, said, cause)
				}
			}
		}
		fileWith(t, path+"/FORMAT", "")
		if c := mustLoad(t, "QUEEN_DATA_DIR="+path); c.Broker.Dir != path {
			t.Errorf("%q exists, but %q is used", path, c.Broker.Dir)
		}
	}
	fileWith(t, "team #1/$old/file", "")
	for _, path := range []string{"team #1/$old/new", "c#/new", "new~", "a/~b", "share$/new", "ann’s data", "100%/5%"} {
		if c := mustLoad(t, "QUEEN_DATA_DIR="+path); c.Broker.Dir != path {
			t.Errorf("%q became %q", path, c.Broker.Dir)
		}
	}
}

func TestTokensWithoutAKeyStopTheBoot(t *testing.T) {
	for _, environ := range [][]string{
		{"JWT_ENABLED=true"}, {"JWT_ENABLED=true", "JWT_ALGORITHM=auto"}, {"JWT_ENABLED=true", "JWT_ALGORITHM=RS256", "JWT_SECRET=s3cret"},
		{"JWT_ENABLED=true", "JWT_ALGORITHM=XX1", "JWT_SECRET=s3cret"}, {"JWT_ENABLED=true", "JWT_SECRET=   "},
	} {
		code, _, err := start(t, environ)
		if code != exit.Usage || !strings.Contains(err, "JWT_ALGORITHM") || strings.Contains(err, "s3cret") {
			t.Errorf("%v: exit %d, %q", environ, code, err)
		}
	}
}

// leftovers are the ways in which env files leave a value, which stands for %.
var leftovers = []string{"%\n", "%\r", "%\r\n", " % ", "\t%", `"%"`, `'%'`, "\"%\"\r", "\ufeff%", "% # why", `"%" # it's why`}

func mustLoad(t *testing.T, environ ...string) *config.Config {
	t.Helper()
	c, err := config.Parse(environ)
	if err != nil {
		t.Fatalf("%q: %v", environ, err)
	}
	return c
}

func TestCredentialsInAURLAreMasked(t *testing.T) {
	for text, want := range map[string]string{
		"https://id.example/keys":             "https://id.example/keys",
		"https://user:secret@id.example/keys": "https://xxxxx@id.example/keys",
		"https://secret@id.example/keys":      "https://xxxxx@id.example/keys",
		"https://id.example/keys?key=secret":  "https://id.example/keys?xxxxx",
		"data?":                               "data?",
	} {
		if got := (&config.Value{Text: text}).Redacted(); got != want {
			t.Errorf("%s is shown as %s, want %s", text, got, want)
		}
	}
}
