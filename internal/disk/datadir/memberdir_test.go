package datadir

import (
	"os"
	"path/filepath"
	"testing"

	"gotest.tools/v3/assert"
)

func createFile(t *testing.T, path, text string) {
	t.Helper()
	assert.NilError(t, os.MkdirAll(filepath.Dir(path), 0o700))
	assert.NilError(t, os.WriteFile(path, []byte(text), 0o600))
}

func names(t *testing.T, dir string) (all []string) {
	t.Helper()
	entries, err := os.ReadDir(dir)
	assert.NilError(t, err)
	for _, e := range entries {
		all = append(all, e.Name())
	}
	return all
}

// install makes a replica with one file the current one.
func install(t *testing.T, d MemberDir, file string) string {
	t.Helper()
	createFile(t, filepath.Join(d.Incoming(), file), "")
	path, err := d.Install()
	assert.NilError(t, err)
	return path
}

func TestOnlyTheLastInstalledReplicaCounts(t *testing.T) {
	d := MemberDir{Path: t.TempDir()}
	_, err := d.Replica()
	assert.ErrorIs(t, err, ErrDamaged)
	install(t, d, "first")
	second := install(t, d, "second")
	_, err = d.Install()
	assert.ErrorIs(t, err, os.ErrNotExist)
	createFile(t, filepath.Join(d.Incoming(), "third"), "")

	current, err := d.Replica()
	assert.NilError(t, err)
	assert.Equal(t, current, second)
	assert.DeepEqual(t, names(t, current), []string{"second"})
}

func TestRemoveReplacedKeepsTheCurrentReplicaLaterOnesAndTheVote(t *testing.T) {
	d := MemberDir{Path: t.TempDir()}
	for _, name := range []string{"VOTE", "wal/1", "checkpoints/1", "segments/1", "dedup/1", "quarantine/1", "spool/failed/1"} {
		createFile(t, filepath.Join(d.Path, name), "")
	}
	install(t, d, "old")
	current, later := install(t, d, "current"), install(t, d, "later")
	assert.NilError(t, d.RemoveReplaced(current))
	assert.DeepEqual(t, names(t, d.replicas()), []string{filepath.Base(current), filepath.Base(later)})
	assert.DeepEqual(t, names(t, d.Path), []string{"VOTE", "quarantine", "replica", "spool"})
}

func TestAMemberIsRecognisedWithADamagedFormatFile(t *testing.T) {
	for _, row := range []struct {
		format        string
		replica, want bool
	}{
		{"queend 3\n", false, true}, {"garbage", true, true}, {"garbage", false, false},
		{"queend 2\n", true, false}, // an interrupted init leaves a single node
	} {
		d := MemberDir{Path: t.TempDir()}
		createFile(t, filepath.Join(d.Path, "FORMAT"), row.format)
		if row.replica {
			install(t, d, "file")
		}
		got, err := d.HasMemberFiles()
		assert.NilError(t, err)
		assert.Equal(t, got, row.want, "%+v", row)
	}
}

func TestSetAsideKeepsEveryFileAndOverwritesNoEarlierOne(t *testing.T) {
	d := MemberDir{Path: t.TempDir()}
	for range 2 {
		install(t, d, "file")
		assert.NilError(t, d.WriteIdentity(example))
		createFile(t, d.Vote(), "")
		createFile(t, filepath.Join(d.Path, "FORMAT"), "queend 3\n")
		kept, err := d.SetAside()
		assert.NilError(t, err)
		assert.DeepEqual(t, names(t, kept), []string{"FORMAT", "MEMBER", "VOTE", "replica"})
	}
	assert.DeepEqual(t, names(t, d.Path), []string{"replaced-1", "replaced-2"})
}
