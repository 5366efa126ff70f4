package cli

import (
	"io/fs"
	"os"
	"path/filepath"
	"testing"

	"gotest.tools/v3/assert"
	is "gotest.tools/v3/assert/cmp"

	"queend/internal/cli/exit"
)

func TestADrillChangesNothingAndFindsWhatIsLost(t *testing.T) {
	d := newOffloadedDir(t)
	drill := func(bucket string, code int, want string, flags ...string) {
		t.Helper()
		env := []string{"QUEEN_OBJECT_URL=file://" + bucket, "TMPDIR=" + d.out}
		got, stdout, stderr := start(t, env, append([]string{"bucket", "drill"}, flags...)...)
		assert.Equal(t, got, code, stdout+stderr)
		assert.Assert(t, is.Contains(stdout+stderr, want))
		assert.Equal(t, len(d.glob(d.out, "*")), 0)
	}
	names := func() (paths []string) {
		assert.NilError(t, filepath.WalkDir(d.bucket, func(path string, _ fs.DirEntry, err error) error {
			paths = append(paths, path)
			return err
		}))
		return paths
	}
	before := names()
	drill(d.bucket, exit.OK, "restored and verified")
	drill(d.bucket, exit.OK, `"objects":2,"missingObjects":0,"seconds":`, "-json")
	assert.DeepEqual(t, names(), before)

	assert.NilError(t, os.Remove(d.objects[0]))
	drill(d.bucket, exit.Damaged, "does not serve 1 of 2 objects")
	for _, part := range d.glob(d.bucket, "*", "file", "*") {
		assert.NilError(t, os.Remove(part))
	}
	drill(d.bucket, exit.Damaged, "is missing")
	drill(t.TempDir(), exit.Failure, "no backup")
	drill(d.path("absent"), exit.Failure, "must exist")
	d.says("", exit.Usage, "QUEEN_OBJECT_URL is not set", "bucket", "drill")
}
