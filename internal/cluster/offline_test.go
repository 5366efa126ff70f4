package cluster

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"gotest.tools/v3/assert"
	is "gotest.tools/v3/assert/cmp"

	"queend"
	"queend/internal/backup/fsck"
	"queend/internal/broker"
	"queend/internal/cluster/raftlog"
	"queend/internal/disk/datadir"
	"queend/internal/engine"
	"queend/internal/queue/produce"
	"queend/internal/state"
	"queend/test/harness"
)

// damageIn returns what Verify reports, except what a start copes with, and checks that it changes
// nothing.
func damageIn(t *testing.T, dir string) (text string) {
	t.Helper()
	before := readTree(t, dir)
	assert.NilError(t, fsck.Verify(dir, func(d fsck.Damage) {
		if !d.Moot {
			text += fmt.Sprintf("%s: %s\n", d.File, d.Text)
		}
	}))
	assert.DeepEqual(t, readTree(t, dir), before)
	return text
}

// matching returns the paths in a directory that match a pattern, of which there must be one.
func matching(t *testing.T, dir, pattern string) []string {
	t.Helper()
	paths, err := filepath.Glob(filepath.Join(dir, pattern))
	assert.Assert(t, err == nil && len(paths) > 0, "%s: %v", pattern, err)
	return paths
}

func flipByte(t *testing.T, path string, at int) {
	t.Helper()
	data, err := os.ReadFile(path)
	assert.NilError(t, err)
	data[at] ^= 4
	assert.NilError(t, os.WriteFile(path, data, 0o600))
}

func TestVerifyNamesEveryDamagedOrMissingFileOfAMember(t *testing.T) {
	t.Parallel()
	for _, row := range []struct {
		pattern string // the last match is damaged
		at      int    // the byte to flip; negative: remove the file
		want    string
	}{
		{"FORMAT", 1, "FORMAT"}, {"FORMAT", -1, "FORMAT"},
		{"MEMBER", 30, "MEMBER"}, {"MEMBER", -1, "MEMBER"},
		{"VOTE", 14, "VOTE"}, {"VOTE", -1, "VOTE"},
		{"replica", -1, "replica is empty or missing"},
		{"replica/*/FORMAT", -1, "1/FORMAT"},
		{"replica/*/raft/base", 14, "raft/base"}, {"replica/*/raft/base", -1, "raft/base"},
		{"replica/*/raft/wal/0*/0*", 20, "raft/wal/0"}, {"replica/*/raft/wal", -1, "raft/wal"},
		{"replica/*/journal/0*/0*", 20, "journal"}, {"replica/*/journal", -1, "journal"},
		{"replica/*/checkpoints/*", 60, "checkpoints/0"}, {"replica/*/checkpoints", -1, "has no checkpoint"},
		{"replica/*/segments/*", 40, "3.seg"}, {"replica/*/segments/*", -1, "3.seg: segment file is missing"},
	} {
		t.Run(fmt.Sprint(row.pattern, row.at), func(t *testing.T) {
			dir, _ := copyOfSample(t)
			if path := slices.Max(matching(t, dir, row.pattern)); row.at < 0 {
				assert.NilError(t, os.RemoveAll(path))
			} else {
				flipByte(t, path, row.at)
			}
			assert.Assert(t, is.Contains(strings.ReplaceAll(damageIn(t, dir), dir, ""), row.want))
		})
	}
}

// emptyLogAfter returns a change that leaves a replica with a Raft log that has no entries, and ends with a record.
func emptyLogAfter(lsn queend.LSN) func(datadir.MemberDir, string) error {
	return func(_ datadir.MemberDir, replica string) error {
		dir := datadir.RaftLog(replica)
		base, _, _, err := raftlog.Verify(dir)
		base.LSN = lsn
		return errors.Join(err, os.RemoveAll(dir), raftlog.Create(dir, base))
	}
}

func TestVerifyFindsWholeFilesThatDisagreeAsAStartDoes(t *testing.T) {
	t.Parallel()
	for want, change := range map[string]func(d datadir.MemberDir, replica string) error{
		"the vote has term 1":                func(d datadir.MemberDir, _ string) error { return raftlog.WriteVote(d.Vote(), raftlog.Vote{Term: 1}) },
		"the Raft log ends with record 1":    emptyLogAfter(1),
		"the Raft log begins with record 51": emptyLogAfter(50),
		"must not run again: lost entries": func(d datadir.MemberDir, _ string) error {
			id, err := d.ReadIdentity()
			id.Disqualified = "lost entries"
			return errors.Join(err, d.WriteIdentity(id))
		},
	} {
		dir, replica := copyOfSample(t)
		assert.NilError(t, change(datadir.MemberDir{Path: dir}, replica))
		assert.Assert(t, is.Contains(damageIn(t, dir), want))
		_, _, err := openOffline(t, dir)
		assert.Assert(t, err != nil, want)
	}
}

// memberAheadOfItsLog returns a stopped member with the files of an installed snapshot that has more records than
// its entry.
func memberAheadOfItsLog(t *testing.T) (m *testMember, replica string) {
	t.Helper()
	m = newTestMember(t)
	single, err := broker.Open(m.config.Broker)
	assert.NilError(t, err)
	push(t, single, 0, 10)
	assert.NilError(t, single.Close(t.Context()))
	_, _, err = Init(m.config.Broker, m.address) // converts the files as the receiver of a snapshot does
	assert.NilError(t, err)
	replica = matching(t, m.config.Broker.Dir, "replica/*")[0]
	assert.NilError(t, emptyLogAfter(1)(datadir.MemberDir{}, replica))
	return m, replica
}

func TestVerifyOnlyNotesASnapshotThatIsAheadOfItsEntry(t *testing.T) {
	t.Parallel()
	m, replica := memberAheadOfItsLog(t)
	assertNoted := func(mark string) {
		t.Helper()
		var found []fsck.Damage
		assert.NilError(t, fsck.Verify(m.config.Broker.Dir, func(d fsck.Damage) { found = append(found, d) }))
		assert.Assert(t, len(found) == 1 && found[0].Moot && strings.Contains(found[0].Text, "right after a snapshot"), "%s: %v", mark, found)
	}
	assertNoted("no end mark")
	log, err := newCore(m.config, nil).openLog(replica)
	assert.NilError(t, err)
	assert.NilError(t, log.KeepEndMark(m.config.machine()))
	assertNoted("the mark of a log that is not known to be whole")
	assert.NilError(t, errors.Join(log.KeepProof(), log.Close()))
	assertNoted("a mark that names the last entry")
	mark := filepath.Join(datadir.RaftLog(replica), "end")
	flipByte(t, mark, 12)
	assertNoted("a torn mark")

	_, err = Recover(m.config.Broker, nil) // which loads the state, but has no leader to complete the log
	assert.ErrorContains(t, err, "the member stopped right after a snapshot")

	assert.NilError(t, errors.Join(os.Remove(mark), os.Mkdir(mark, 0o700)))
	assert.ErrorContains(t, fsck.Verify(m.config.Broker.Dir, func(fsck.Damage) {}), "is a directory")
}

func TestVerifyReportsALogThatHasLostAppliedRecords(t *testing.T) {
	t.Parallel()
	t.Run("by the checkpoints", func(t *testing.T) {
		m, b := startAlone(t, func(*engine.Config) {})
		push(t, b, 0, 10)
		push(t, b, 10, 20)
		assert.NilError(t, b.Backup(t.Context(), backupFolder(t.TempDir()))) // for its checkpoint
		m.stop()
		assert.NilError(t, emptyLogAfter(1)(datadir.MemberDir{}, matching(t, m.config.Broker.Dir, "replica/*")[0]))
		assert.Assert(t, is.Contains(damageIn(t, m.config.Broker.Dir), "the Raft log ends with record 1"))
	})
	t.Run("by the end mark, if all checkpoints have one state, as on an idle member", func(t *testing.T) {
		longer, _ := startAlone(t, func(*engine.Config) {})
		assert.NilError(t, longer.core.disk.log.KeepProof())
		longer.stop()
		mark, err := os.ReadFile(matching(t, longer.config.Broker.Dir, "replica/*/raft/end")[0])
		assert.NilError(t, err)
		m, replica := memberAheadOfItsLog(t)
		assert.NilError(t, os.WriteFile(filepath.Join(datadir.RaftLog(replica), "end"), mark, 0o600))
		assert.Assert(t, is.Contains(damageIn(t, m.config.Broker.Dir), "the Raft log ends with record 1"))
	})
}

func TestVerifyAcceptsAMemberThatHasNotJoinedAndRefusesOneThatRuns(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	_, _, err := Join(dir, "127.0.0.1:2", "127.0.0.1:1") // never started
	assert.NilError(t, err)
	assert.Equal(t, damageIn(t, dir), "")
	m, _ := startAlone(t, func(*engine.Config) {})
	assert.ErrorIs(t, fsck.Verify(m.config.Broker.Dir, nil), datadir.ErrLocked)
}

func TestRepairAndOfflineBackupRefuseAMemberAndSayWhatToDo(t *testing.T) {
	t.Parallel()
	dir, replica := copyOfSample(t)
	assert.ErrorIs(t, fsck.Verify(replica, nil), datadir.ErrMember)
	for _, lose := range []string{"nothing", "FORMAT", "replica/00000000000000000001/journal"} {
		assert.NilError(t, os.RemoveAll(filepath.Join(dir, lose)))
		before := readTree(t, dir)
		for _, path := range []string{dir, replica} {
			_, err := fsck.RepairDir(path, true, nil)
			assert.ErrorIs(t, err, datadir.ErrMember)
			assert.ErrorContains(t, err, `run "queend cluster replace" on this directory`)
			err = fsck.BackupDir(context.Background(), path, fsck.Offloaded{}, nil, nil)
			assert.ErrorIs(t, err, datadir.ErrMember)
			assert.ErrorContains(t, err, "from the running cluster")
		}
		assert.DeepEqual(t, readTree(t, dir), before)
	}
}

// dumpKinds counts the items in copies of some files, whose paths do not tell what they are.
func dumpKinds(t *testing.T, paths []string) map[string]int {
	t.Helper()
	kinds, moved := map[string]int{}, filepath.Join(t.TempDir(), "file")
	for _, path := range paths {
		data, err := os.ReadFile(path)
		assert.NilError(t, errors.Join(err, os.WriteFile(moved, data, 0o600)))
		assert.NilError(t, fsck.Dump(moved, func(i fsck.Item) error {
			kinds[i.Kind]++
			return nil
		}), path)
	}
	return kinds
}

func TestDumpShowsEachFileOfAMemberAsWhatItIs(t *testing.T) {
	t.Parallel()
	dir, replica := copyOfSample(t)
	for pattern, want := range map[string]string{
		"FORMAT": "format", "MEMBER": "member", "VOTE": "vote", "replica/*/raft/base": "base",
		"replica/*/journal/0*/0*":  "cut fileNew fileRuns group local",
		"replica/*/raft/wal/0*/0*": "commit counted entry flagsSet group memberChange message partitionNew pushed queueSet record",
	} {
		kinds := dumpKinds(t, matching(t, dir, pattern))
		assert.Check(t, is.Equal(strings.Join(slices.Sorted(maps.Keys(kinds)), " "), want), pattern)
	}
	assert.Equal(t, dumpKinds(t, matching(t, replica, "raft/wal/0*/0*"))["message"], 31)
	for _, pattern := range []string{"MEMBER", "VOTE", "replica/*/raft/base"} {
		paths := matching(t, dir, pattern)
		flipByte(t, paths[0], 20)
		assert.DeepEqual(t, dumpKinds(t, paths), map[string]int{"damage": 1})
	}
}

func TestABackupOfALeaderUnderLoadIsASingleNodeWithEveryAcknowledgedMessage(t *testing.T) {
	c := startCluster(t, func(c testCluster) {
		for _, m := range c {
			m.config.Broker.TailBytes, m.config.Broker.CheckpointBytes = 4<<10, 64<<10
		}
	})
	leader, b := c.leader()
	var acknowledged atomic.Int64
	var pushing sync.WaitGroup
	load, stop := context.WithCancel(t.Context())
	defer pushing.Wait()
	defer stop()
	pushing.Go(func() {
		for n := 0; load.Err() == nil && n < 1_000_000; n += 50 {
			items := make([]produce.PushItem, 50)
			for i := range items {
				items[i] = produce.PushItem{Queue: "q", Payload: fmt.Append(nil, n+i)}
			}
			if _, err := b.Producer.Push(t.Context(), nil, state.DefaultTenant, nil, items); !assert.Check(t, err) {
				return
			}
			acknowledged.Store(int64(n + len(items)))
		}
	})
	// Only a merge makes the number of files fall, because nothing is removed.
	most, merges := 0, 0
	harness.Await(t, 3*patience, 10*time.Millisecond, "three backups were made between merges", func() bool {
		files := b.Telemetry.Stats().Storage.SegmentFiles
		if files < most {
			assertBackupHolds(t, b, leader.config.Broker, int(acknowledged.Load()))
			merges, files = merges+1, 0
		}
		most = files
		return merges == 3
	})
	stop()
	pushing.Wait()
	for _, m := range c {
		m.stop()
		assert.Equal(t, damageIn(t, m.config.Broker.Dir), "")
	}
}

// assertBackupHolds checks that a backup verifies, and opens with at least the first n numbers.
func assertBackupHolds(t *testing.T, b *broker.Broker, config engine.Config, n int) {
	t.Helper()
	config.Dir, config.Manual = t.TempDir(), true
	assert.NilError(t, b.Backup(t.Context(), backupFolder(config.Dir)))
	assert.Equal(t, damageIn(t, config.Dir), "")
	single, err := broker.Open(config)
	assert.NilError(t, err)
	got := fetchAll(t, single, state.DefaultTenant, "q")
	assert.NilError(t, single.Close(t.Context()))
	assert.Assert(t, n > 0 && len(got) >= n, "%d of %d messages", len(got), n)
	for i := range got {
		assert.Equal(t, string(got[i].Payload), fmt.Sprint(i))
	}
}

func TestTheSizeOfACopyIncludesTheMessagesThatAreOnlyInTheLog(t *testing.T) {
	t.Parallel()
	const size = 1 << 20
	m, b := startAlone(t, func(*engine.Config) {})
	item := produce.PushItem{Queue: "q", Payload: []byte(`"` + strings.Repeat("x", size) + `"`)}
	_, err := b.Producer.Push(t.Context(), nil, state.DefaultTenant, nil, []produce.PushItem{item})
	assert.NilError(t, err)
	m.stop()
	space, err := MeasureCopy(m.config.Broker)
	assert.NilError(t, err)
	assert.Assert(t, size <= space.Need && space.Need < 2*size, space.Need)

	failure := errors.New("statfs failed")
	m.config.Broker.StatDisk = func(string) (used, total uint64, err error) { return 0, 0, failure }
	partial, err := MeasureCopy(m.config.Broker)
	assert.ErrorIs(t, err, failure)
	assert.Equal(t, partial.Need, space.Need)
	m.config.Broker.StatDisk = nil

	checkpoints, err := filepath.Glob(filepath.Join(m.config.Broker.Dir, "replica", "*", "checkpoints", "*.base"))
	assert.NilError(t, err)
	assert.Assert(t, len(checkpoints) > 1, checkpoints)
	assert.NilError(t, os.WriteFile(checkpoints[0], nil, 0o600))
	_, err = MeasureCopy(m.config.Broker)
	assert.NilError(t, err, "a later checkpoint is whole")
	for _, path := range checkpoints {
		assert.NilError(t, os.WriteFile(path, nil, 0o600))
	}
	_, err = MeasureCopy(m.config.Broker)
	assert.ErrorContains(t, err, checkpoints[0])

	assert.NilError(t, os.RemoveAll(filepath.Dir(checkpoints[0])))
	space, err = MeasureCopy(m.config.Broker)
	assert.Assert(t, err == nil && size <= space.Need, "%d bytes, %v", space.Need, err)
}
