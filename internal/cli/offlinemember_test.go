package cli

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"queend/internal/cli/exit"
)

func TestVerifyAndDumpAcceptAMemberWhichRepairBackupAndRestoreRefuse(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "d")
	if code, _, text := start(t, nil, "cluster", "init", "-advertise", "127.0.0.1:7401", "-data", dir); code != exit.OK {
		t.Fatal(text)
	}
	for want, args := range map[string][]string{
		"queend cluster replace":          {"repair", "-write", dir},
		"from the running cluster":        {"backup", dir, filepath.Join(t.TempDir(), "out")},
		"restore into an empty directory": {"restore", filepath.Join(dir, "VOTE"), dir}, // refused before the file is read
	} {
		if code, _, text := start(t, nil, args...); code != exit.Failure || !strings.Contains(text, want) {
			t.Errorf("%v: exit %d, %q", args, code, text)
		}
	}
	for want, args := range map[string][]string{"no damage\n": {"verify", dir}, "0 vote term=1 for=0\n": {"dump", filepath.Join(dir, "VOTE")}} {
		if code, out, text := start(t, nil, args...); code != exit.OK || out != want {
			t.Errorf("%v: exit %d, %q, %q", args, code, out, text)
		}
	}
	if err := os.WriteFile(filepath.Join(dir, "VOTE"), []byte("spoiled"), 0o600); err != nil {
		t.Fatal(err)
	}
	if code, out, _ := start(t, nil, "verify", dir); code != exit.Damaged || !strings.Contains(out, "queend cluster replace") || strings.Contains(out, "repair") {
		t.Errorf("verify of a damaged member: exit %d, %q", code, out)
	}
}
