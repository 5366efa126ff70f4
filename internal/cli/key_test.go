package cli

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"queend/internal/cli/exit"
	"queend/internal/config"
)

func TestRotationKeepsTheOldKeysAndTheAccessToTheFile(t *testing.T) {
	dir, old := t.TempDir(), strings.Repeat("11", 32)
	file, link := fileWith(t, filepath.Join(dir, "key"), "\ufeff"+old+"\r\n"), filepath.Join(dir, "link")
	if err := errors.Join(os.Chmod(file, 0o640), os.Symlink(file, link)); err != nil {
		t.Fatal(err)
	}
	for _, want := range []string{"1 old key;", "2 old keys;"} {
		if code, out, said := start(t, nil, "key", "rotate", link); code != exit.OK || !strings.Contains(out, want) {
			t.Fatalf("exit %d, %q, %q", code, out, said)
		}
	}
	settings, err := config.Parse([]string{"QUEEN_ENCRYPTION_KEY_FILE=" + file})
	if err != nil {
		t.Fatal(err)
	}
	b := settings.Broker
	if len(b.OldEncryptionKeys) != 2 || bytes.Equal(b.EncryptionKey, b.OldEncryptionKeys[0]) || !bytes.Equal(b.OldEncryptionKeys[1], bytes.Repeat([]byte{0x11}, 32)) {
		t.Errorf("%x, %x", b.EncryptionKey, b.OldEncryptionKeys)
	}
	if info, err := os.Stat(file); err != nil || info.Mode() != 0o640 {
		t.Error(info.Mode(), err)
	}
}

func TestRotationLeavesOtherFilesAlone(t *testing.T) {
	dir, key := t.TempDir(), strings.Repeat("ab", 32)
	file := filepath.Join(dir, "key")
	refused := func(content string, files int) {
		t.Helper()
		code, _, said := start(t, nil, "key", "rotate", fileWith(t, file, content))
		after, readErr := os.ReadFile(file)
		entries, err := os.ReadDir(dir)
		if code != exit.Failure || strings.Contains(said, "abab") || string(after) != content || len(entries) != files || errors.Join(readErr, err) != nil {
			t.Errorf("%q: exit %d, %q, %v", content, code, said, entries)
		}
	}
	for _, content := range []string{"", "sesame", key[2:], key + "," + key[2:], "QUEEN_ENCRYPTION_KEY=" + key, key + "\n" + key} {
		refused(content, 1)
	}
	fileWith(t, file+".new", "another rotation")
	refused(key, 2)
}
