package harness

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
)

// Command runs a command of queend with the broker's program and environment, and with QUEEND_URL
// set to its address. It returns the exit code, and standard output and standard error together.
func (b *Broker) Command(args ...string) (code int, output string, err error) {
	cmd, err := b.command(args...)
	if err != nil {
		return 0, "", err
	}
	cmd.Env = append(cmd.Env, "QUEEND_URL="+b.URL)
	out, err := cmd.CombinedOutput()
	if cmd.ProcessState == nil {
		return 0, "", err
	}
	return cmd.ProcessState.ExitCode(), string(out), nil
}

var maxVersion = regexp.MustCompile(`(?m)^const MaxClusterVersion = \d+$`)

// BuildNextVersion builds a program in dir that differs only in knowing the next cluster version.
func BuildNextVersion(dir string) (program string, err error) {
	root, err := moduleRoot()
	if err != nil {
		return "", err
	}
	source := filepath.Join(root, "internal", "disk", "datadir", "memberdir.go")
	text, err := os.ReadFile(source)
	if err != nil {
		return "", err
	}
	if !maxVersion.Match(text) {
		return "", fmt.Errorf("%s does not define MaxClusterVersion", source)
	}
	changed, overlay, program := filepath.Join(dir, "dir.go"), filepath.Join(dir, "overlay.json"), filepath.Join(dir, "queend-next")
	replace, err := json.Marshal(map[string]any{"Replace": map[string]string{source: changed}})
	err = errors.Join(err, os.WriteFile(overlay, replace, 0o600), os.WriteFile(changed, maxVersion.ReplaceAll(text, []byte("$0 + 1")), 0o600))
	if err != nil {
		return "", err
	}
	cmd := exec.Command("go", "build", "-pgo=off", "-buildvcs=false", "-race="+strconv.FormatBool(raceEnabled()), "-overlay", overlay, "-o", program, "./cmd/queend")
	cmd.Dir = root
	if out, err := cmd.CombinedOutput(); err != nil {
		return "", fmt.Errorf("building the next version: %w\n%s", err, out)
	}
	return program, nil
}
