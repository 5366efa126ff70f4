package operator

import (
	"encoding/json"
	"os"
	"path/filepath"
	"testing"

	"gotest.tools/v3/assert"
	is "gotest.tools/v3/assert/cmp"

	"queend/client"
	"queend/internal/cli/exit"
	"queend/internal/disk/datadir"
	"queend/test/harness"
)

// stage turns a data directory into what a killed restore leaves: all its files are in a folder of the restore, but for
// those that were moved into place.
func stage(t *testing.T, dir, folder string, moved ...string) {
	files, staging := dir+".whole", filepath.Join(dir, datadir.Restoring, folder)
	assert.NilError(t, os.Rename(dir, files))
	assert.NilError(t, os.MkdirAll(filepath.Dir(staging), 0o700))
	assert.NilError(t, os.Rename(files, staging))
	for _, name := range append(moved, "LOCK") {
		assert.NilError(t, os.Rename(filepath.Join(staging, name), filepath.Join(dir, name)))
	}
}

func TestTheProgramGoesOnWithARestoreThatWasKilledOS36(t *testing.T) {
	f := func(name, folder string, moved ...string) {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			b := harness.ForTest(t, "QUEEN_OBJECT_URL=file://"+t.TempDir(), "QUEEN_OBJECT_RESTORE=if-empty",
				"QUEEN_BACKUP_INTERVAL_S=1")
			c := &cluster{t: t}
			c.must(b.Start())
			_, err := c.client(b).Push(t.Context(), []client.Item{{Queue: "q", Payload: json.RawMessage("7")}})
			c.must(err)
			b.Stop()
			stage(t, b.Data, folder, moved...)

			c.run(b, exit.Damaged, "interrupted", "repair", "-write", b.Data)
			c.must(b.Start())
			got, err := c.client(b).Pop(t.Context(), client.Pop{Queue: "q"})
			c.must(err)
			assert.Assert(t, is.Len(got, 1))
			assert.Equal(t, string(got[0].Data), "7")
		})
	}
	f("while it downloads", "partial")
	f("when it is verified", "verified")
	f("while it moves the files", "verified", "checkpoints")
}
