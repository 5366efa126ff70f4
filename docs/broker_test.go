package docs

import (
	"bufio"
	"cmp"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"runtime"
	"strings"
	"syscall"
	"testing"
	"time"

	"queend/test/harness"
)

// runTime bounds one command of a page.
const runTime = 30 * time.Second

// noRaceDelay stops a program built with -race from sleeping for a second at exit.
const noRaceDelay = "GORACE=atexit_sleep_ms=0"

func TestMain(m *testing.M) { os.Exit(harness.Run(max(4, runtime.GOMAXPROCS(0)), m.Run)) }

// program returns the path of the broker.
func program(t *testing.T) string {
	t.Helper()
	path, err := harness.Binary()
	if err != nil {
		t.Fatal(err)
	}
	return path
}

// linkProgram makes the broker available as bin/queend under dir, where make build puts it.
func linkProgram(t *testing.T, dir string) {
	t.Helper()
	if err := os.Mkdir(filepath.Join(dir, "bin"), 0o700); err != nil {
		t.Fatal(err)
	}
	if err := os.Symlink(program(t), filepath.Join(dir, "bin", "queend")); err != nil {
		t.Fatal(err)
	}
}

// needTools skips the test if one of the programs is not installed.
func needTools(t *testing.T, tools ...string) {
	t.Helper()
	for _, tool := range tools {
		if _, err := exec.LookPath(tool); err != nil {
			t.Skip(err)
		}
	}
}

// startBroker starts the broker of one page. As after make run, its directory contains only
// bin, clients and queen-data. It keeps its port across restarts, because a page may hold the address
// in a shell variable.
func startBroker(t *testing.T, env []string) *harness.Broker {
	t.Helper()
	dir := t.TempDir()
	b := harness.ForTest(t, env...)
	b.Dir, b.Data, b.KeepPort = dir, "", true
	for i := range b.Env {
		b.Env[i] = strings.ReplaceAll(b.Env[i], "$HOME", dir)
		if bucket, found := strings.CutPrefix(b.Env[i], "QUEEN_OBJECT_URL=file://"); found {
			if err := os.Mkdir(bucket, 0o700); err != nil { // a new broker waits for it
				t.Fatal(err)
			}
		}
	}
	linkProgram(t, dir)
	clients, err := filepath.Abs("../clients")
	if err := cmp.Or(err, os.Symlink(clients, filepath.Join(dir, "clients"))); err != nil {
		t.Fatal(err)
	}
	if err := b.Start(); err != nil {
		t.Fatal(err)
	}
	return b
}

// shell is the bash that runs the commands of one page.
type shell struct {
	b   *harness.Broker
	in  io.Writer
	out *bufio.Reader
	cmd *exec.Cmd

	sparePort string // takes the place of pagePort
}

// pagePort is the port on which a page may start a server of its own.
const pagePort = "9900"

// mark ends the output of every command.
const mark = "--end of output--"

func startShell(t *testing.T, b *harness.Broker) *shell {
	t.Helper()
	cmd := exec.Command("bash", "--norc", "--noprofile")
	cmd.Dir, cmd.SysProcAttr = b.Dir, &syscall.SysProcAttr{Setpgid: true}
	cmd.Env = []string{
		"PATH=" + os.Getenv("PATH"), "HOME=" + b.Dir, "LC_ALL=C", "TZ=UTC", noRaceDelay,
	}
	in, err := cmd.StdinPipe()
	if err != nil {
		t.Fatal(err)
	}
	out, err := cmd.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	cmd.Stderr = cmd.Stdout
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		_ = syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL) //nolint:errcheck // with its background jobs, if it has any left
		_ = cmd.Wait()
	})
	return &shell{b: b, in: in, out: bufio.NewReader(out), cmd: cmd, sparePort: harness.Port(t)}
}

// namedFile matches a code block whose first line is a comment with the name of a file.
var namedFile = regexp.MustCompile("(?ms)^```\\w+\n((?://|#) ([\\w/.]+\\.(?:ts|py|yaml))\n.*?)^```$")

// install writes the files that a page shows, and lets its commands find queend, the broker and the clients.
func (s *shell) install(t *testing.T, page string) {
	t.Helper()
	script := "export PATH=$PWD/bin:$PATH QUEEND_URL=http://localhost:6632\n"
	if strings.Contains(page, "\n$ node ") {
		harness.Node(t)
		script += `mkdir node_modules; ln -s ../clients/typescript node_modules/queend
			echo '{"type":"module"}' > package.json` + "\n"
	}
	if strings.Contains(page, "\n$ python ") {
		script += "export PYTHONDONTWRITEBYTECODE=1 PYTHONPATH=$PWD/clients/python\n"
		script += fmt.Sprintf("PATH=%q:$PATH\n", filepath.Dir(harness.Python(t)))
	}
	for _, m := range namedFile.FindAllStringSubmatch(page, -1) {
		script += fmt.Sprintf("mkdir -p %s; cat > %s <<'END'\n%sEND\n", filepath.Dir(m[2]), m[2], m[1])
	}
	if out, err := s.run(script); err != nil || out != "" {
		t.Fatalf("setting up the shell: %v\n%s", err, out)
	}
}

// run runs one command and returns what it printed, without the last newline.
func (s *shell) run(script string) (string, error) {
	talks := strings.Contains(script, "localhost:6632") || strings.Contains(script, "$api/")
	if talks && !s.b.Running() {
		if err := s.b.Start(); err != nil {
			return "", err
		}
	}
	script = strings.NewReplacer("localhost:6632", s.b.Addr, pagePort, s.sparePort).Replace(script)
	pid, err := s.b.PID()
	if err != nil {
		return "", err
	}
	if _, err := fmt.Fprintf(s.in, "pidof() { echo %d; }\n%s\necho; echo '%s'\n", pid, script, mark); err != nil {
		return "", err
	}
	late := time.AfterFunc(runTime, func() { _ = s.cmd.Process.Kill() })
	defer late.Stop()
	var text strings.Builder
	for {
		line, err := s.out.ReadString('\n')
		if err != nil {
			return text.String(), fmt.Errorf("the shell ended: %w", err)
		}
		if line == mark+"\n" {
			break
		}
		text.WriteString(line)
	}
	if strings.Contains(script, "kill") && strings.Contains(script, "pidof queend") && !s.b.Wait(runTime) {
		return text.String(), errors.New("the broker did not end")
	}
	out := strings.TrimSuffix(strings.TrimSuffix(text.String(), "\n"), "\n")
	return strings.ReplaceAll(out, s.b.Addr, "localhost:6632"), nil
}
