//go:build unix

package transfer

import (
	"io"
	"os"
	"path/filepath"
	"testing"

	"gotest.tools/v3/assert"
)

func TestANewFileIsNeitherSharedNorPutOverAnother(t *testing.T) {
	f := func(want string, meanwhile func(path string)) error {
		t.Helper()
		path := filepath.Join(t.TempDir(), "out")
		assert.NilError(t, os.WriteFile(path+".tmp", []byte("left by a command that was killed"), 0o600))
		result := writeNew(path, func(out io.Writer) error {
			meanwhile(path)
			_, err := io.WriteString(out, "first")
			return err
		}, nil)
		got, err := os.ReadFile(path)
		assert.NilError(t, err)
		assert.Equal(t, string(got), want)
		return result
	}
	assert.NilError(t, f("first", func(path string) {
		assert.ErrorContains(t, writeNew(path, func(io.Writer) error { return nil }, nil), "another command")
	}))
	assert.ErrorContains(t, f("other", func(path string) {
		assert.NilError(t, os.WriteFile(path, []byte("other"), 0o600))
	}), "is there already")
}
