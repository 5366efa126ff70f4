package cluster

import (
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"go.etcd.io/raft/v3/raftpb"
	"gotest.tools/v3/assert"

	"queend/internal/cluster/raftlog"
	"queend/internal/disk/datadir"
	"queend/log"
)

func TestFailingSparesAreLoggedOnceAlthoughTheyAreRetried(t *testing.T) {
	config, replica := newTestMember(t).config, t.TempDir()
	var logged strings.Builder
	config.Broker.Log = slog.New(slog.NewTextHandler(&logged, nil))
	assert.NilError(t, raftlog.Create(datadir.RaftLog(replica), raftlog.Base{}))
	synctest.Test(t, func(t *testing.T) {
		l, err := newCore(config, nil).openLog(replica)
		assert.NilError(t, err)
		defer func() { assert.NilError(t, l.Close()) }()
		if l.Writer() != log.WriterDirect {
			t.Skip("only the direct writer has spares")
		}
		spares := matching(t, datadir.RaftLog(replica), "*/spare")[0]
		assert.NilError(t, os.Remove(spares))
		for index := range uint64(100) { // enough writes to ask for spares
			assert.NilError(t, l.Append([]*raftpb.Entry{{Index: new(index + 1), Term: new(uint64(1))}}, 0))
		}
		time.Sleep(time.Minute)
		synctest.Wait()
		assert.NilError(t, os.Mkdir(spares, 0o700))
		time.Sleep(time.Minute)
		synctest.Wait()
		made, err := filepath.Glob(filepath.Join(spares, "*"))
		assert.NilError(t, err)
		assert.Equal(t, len(made), sparesAhead)
		assert.Equal(t, strings.Count(logged.String(), "spare log files"), 1)
	})
}
