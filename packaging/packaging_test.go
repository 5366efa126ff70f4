// Package packaging holds the files that ship queend as a service: a systemd unit, a
// Dockerfile, the definition of the .deb and .rpm packages, and the script for make
// release. Its tests check them with the real tools.
package packaging

import (
	"bufio"
	"debug/elf"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"queend/test/harness"
)

// version is the version of everything that the tests build from this checkout.
const version = "v9.8.7-test"

// built is a temporary directory for the builds that the tests share.
var built string

// program builds the broker as make build does.
var program = sync.OnceValues(func() (string, error) {
	out, err := exec.Command("make", "-C", "..", "build", "BIN="+built, "VERSION="+version).CombinedOutput()
	if err != nil {
		return "", fmt.Errorf("make build: %w\n%s", err, out)
	}
	return filepath.Join(built, "queend"), nil
})

func TestMain(m *testing.M) {
	var err error
	if built, err = os.MkdirTemp("", "queend-packaging-"); err != nil {
		panic(err)
	}
	code := m.Run()
	_ = os.RemoveAll(built) //nolint:errcheck // a temporary directory
	os.Exit(code)
}

func queend(t *testing.T) string {
	t.Helper()
	path, err := program()
	if err != nil {
		t.Fatal(err)
	}
	return path
}

// have returns the path of a program, or skips the test.
func have(t *testing.T, name string) string {
	t.Helper()
	path, err := exec.LookPath(name)
	if err != nil {
		t.Skip(name + " is missing")
	}
	return path
}

func read(t *testing.T, path string) string {
	t.Helper()
	text, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

func TestTheProgramIsStaticAndKnowsItsVersion(t *testing.T) {
	path := queend(t)
	out, err := exec.Command(path, "-version").Output()
	if err != nil || !strings.HasPrefix(string(out), "queend "+version+" ") {
		t.Errorf("%v: %s", err, out)
	}
	file, err := elf.Open(path)
	if err != nil {
		t.Fatal(err)
	}
	defer file.Close()
	if file.Section(".interp") != nil {
		t.Error("the program asks for a dynamic linker")
	}
}

// TestSystemdTakesTheUnit runs systemd's checks on the unit, with the program's path
// replaced by one that exists.
func TestSystemdTakesTheUnit(t *testing.T) {
	analyze := have(t, "systemd-analyze")
	unit := filepath.Join(t.TempDir(), "queend.service")
	text := read(t, "queend.service")
	if !strings.Contains(text, "\nExecStart=/usr/local/bin/queend\n") {
		t.Fatal("the unit starts another program")
	}
	text = strings.Replace(text, "ExecStart=/usr/local/bin/queend", "ExecStart="+queend(t), 1)
	if err := os.WriteFile(unit, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	if out, err := exec.Command(analyze, "verify", "--man=no", unit).CombinedOutput(); err != nil || len(out) > 0 {
		t.Errorf("verify: %v\n%s", err, out)
	}
	// In tenths; below 20 is what systemd calls OK.
	if out, err := exec.Command(analyze, "security", "--offline=true", "--no-pager", "--threshold=20", unit).CombinedOutput(); err != nil {
		t.Errorf("security: %v\n%s", err, out)
	}
}

// TestTheUnitAllowsWhatTheBrokerCalls compares the system calls of a broker under a
// typical workload with those that the unit allows.
func TestTheUnitAllowsWhatTheBrokerCalls(t *testing.T) {
	analyze := have(t, "systemd-analyze")
	allowed := map[string]bool{}
	for _, m := range regexp.MustCompile(`(?m)^SystemCallFilter=(~?)(.+)$`).FindAllStringSubmatch(read(t, "queend.service"), -1) {
		for set := range strings.FieldsSeq(m[2]) {
			for _, call := range callsOf(t, analyze, set) {
				allowed[call] = m[1] == ""
			}
		}
	}
	made := traced(t)
	if len(allowed) < 200 || len(made) < 30 {
		t.Fatalf("%d calls allowed, %d made", len(allowed), len(made))
	}
	for call := range made {
		if !allowed[call] {
			t.Errorf("the broker calls %s, which the unit does not allow", call)
		}
	}
}

// callsOf returns the system calls of a set, including its nested sets.
func callsOf(t *testing.T, analyze, set string) (calls []string) {
	t.Helper()
	out, err := exec.Command(analyze, "syscall-filter", "--no-pager", set).Output()
	if err != nil {
		t.Fatalf("%s: %v", set, err)
	}
	for line := range strings.Lines(string(out)) {
		switch word := strings.TrimSpace(line); {
		case !strings.HasPrefix(line, " ") || word == "" || word[0] == '#':
		case word[0] == '@':
			calls = append(calls, callsOf(t, analyze, word)...)
		default:
			calls = append(calls, word)
		}
	}
	return calls
}

// traced runs a broker twice on one directory and returns its system calls.
func traced(t *testing.T) map[string]bool {
	t.Helper()
	strace := have(t, "strace")
	dir := t.TempDir()
	calls := map[string]bool{}
	for range 2 {
		trace := filepath.Join(dir, "trace")
		b := start(t, dir, strace, "-f", "-qq", "-o", trace, queend(t))
		b.post("/api/v1/push", `{"items":[{"queue":"q","payload":{"n":1}},{"queue":"q","partition":"p","payload":2}]}`)
		b.get("/api/v1/pop/queue/q?wait=true&timeout=2000&autoAck=true&partitions=9")
		b.get("/api/v1/pop/queue/q?wait=true&timeout=200")
		b.post("/api/v1/system/maintenance", `{"enabled":true}`)
		b.post("/api/v1/push", `{"items":[{"queue":"q","payload":3}]}`)
		b.post("/api/v1/system/maintenance", `{"enabled":false}`)
		b.get("/api/v1/messages?queue=q")
		b.get("/metrics/prometheus")
		b.stop()
		name := regexp.MustCompile(`(?m)^\d+ +([a-z_0-9]+)\(`)
		for _, m := range name.FindAllStringSubmatch(read(t, trace), -1) {
			calls[m[1]] = true
		}
	}
	return calls
}

// running is a broker under test, with or without strace.
type running struct {
	t    *testing.T
	cmd  *exec.Cmd
	base string
}

func start(t *testing.T, dir string, command ...string) *running {
	t.Helper()
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	_, port, err := net.SplitHostPort(ln.Addr().String())
	if err := ln.Close(); err != nil {
		t.Fatal(err)
	}
	if err != nil {
		t.Fatal(err)
	}
	b := &running{t: t, base: "http://127.0.0.1:" + port, cmd: exec.Command(command[0], command[1:]...)}
	b.cmd.Dir = dir
	b.cmd.Env = []string{
		"PATH=" + os.Getenv("PATH"), "PORT=" + port, "QUEEN_BIND_ADDR=127.0.0.1", "QUEEN_DATA_DIR=" + filepath.Join(dir, "data"),
		"QUEEN_DISK_HIGH_PCT=99", "QUEEN_DISK_LOW_PCT=98",
	}
	log, err := b.cmd.StderrPipe()
	if err != nil {
		t.Fatal(err)
	}
	// Signals must reach the broker under strace too.
	b.cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	if err := b.cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = syscall.Kill(-b.cmd.Process.Pid, syscall.SIGKILL) }) // it may be gone
	lines := bufio.NewScanner(log)
	for lines.Scan() {
		if strings.Contains(lines.Text(), "msg=ready") {
			go func() { _, _ = io.Copy(io.Discard, log) }()
			return b
		}
	}
	t.Fatalf("the broker did not start (error from reading its log: %v)", lines.Err())
	return nil
}

func (b *running) stop() {
	b.t.Helper()
	if err := syscall.Kill(-b.cmd.Process.Pid, syscall.SIGTERM); err != nil {
		b.t.Fatal(err)
	}
	if err := b.cmd.Wait(); err != nil {
		b.t.Fatalf("the broker did not stop well: %v", err)
	}
}

func (b *running) get(path string) { b.do(http.MethodGet, path, "") }

func (b *running) post(path, body string) { b.do(http.MethodPost, path, body) }

func (b *running) do(method, path, body string) {
	b.t.Helper()
	client := &http.Client{Timeout: 60 * time.Second}
	resp, err := harness.Send(b.t.Context(), client, method, b.base+path, strings.NewReader(body))
	if err != nil || resp.Status >= 300 {
		b.t.Fatalf("%s %s: %d %v %s", method, path, resp.Status, err, resp.Body)
	}
}

// The Dockerfile starts from an empty image, runs no build step, and gives the process
// no privileges.
func TestTheImageIsACopyOfAStaticProgram(t *testing.T) {
	may := map[string]bool{"FROM": true, "ARG": true, "COPY": true, "USER": true, "ENV": true, "VOLUME": true, "EXPOSE": true, "HEALTHCHECK": true, "ENTRYPOINT": true}
	text := read(t, "Dockerfile")
	for line := range strings.Lines(text) {
		word, _, _ := strings.Cut(strings.TrimSpace(line), " ")
		if word != "" && word[0] != '#' && !may[word] {
			t.Errorf("the Dockerfile has %s", line)
		}
	}
	for _, want := range []string{"FROM scratch\n", "}.THIRD-PARTY.txt /THIRD-PARTY.txt\n", "\nUSER 65532:65532\n", "\nENTRYPOINT [\"/queend\"]\n"} {
		if !strings.Contains(text, want) {
			t.Errorf("the Dockerfile has no %q", want)
		}
	}
}
