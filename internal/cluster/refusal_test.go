package cluster

import (
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"gotest.tools/v3/assert"

	"queend/internal/broker"
	"queend/internal/cluster/peer"
	"queend/internal/disk/datadir"
	"queend/internal/queue/produce"
	"queend/internal/state"
	"queend/log"
)

// files returns the contents of all files in a directory, by path.
func files(t *testing.T, dir string) map[string]string {
	all := map[string]string{}
	assert.NilError(t, filepath.WalkDir(dir, func(path string, e fs.DirEntry, err error) error {
		if err != nil || e.IsDir() {
			return err
		}
		content, err := os.ReadFile(path)
		all[path] = string(content)
		return err
	}))
	return all
}

func TestInitAndJoinCanBeRepeatedButNotContradicted(t *testing.T) {
	founder, joiner := newTestMember(t), newTestMember(t)
	first, created, err := Init(founder.config.Broker, founder.address)
	assert.Assert(t, created && err == nil, err)
	second, created, err := Join(joiner.config.Broker.Dir, joiner.address, founder.address)
	assert.Assert(t, created && err == nil, err)
	before := []map[string]string{files(t, founder.config.Broker.Dir), files(t, joiner.config.Broker.Dir)}

	again, created, err := Init(founder.config.Broker, founder.address)
	assert.Assert(t, again == first && !created && err == nil, err)
	again, created, err = Join(joiner.config.Broker.Dir, joiner.address, founder.address)
	assert.Assert(t, again == second && !created && err == nil, err)

	refused := func(_ Identity, _ bool, err error) error {
		assert.ErrorIs(t, err, ErrSetup)
		return err
	}
	assert.ErrorContains(t, refused(Init(founder.config.Broker, joiner.address)), "neither moved")
	assert.ErrorContains(t, refused(Init(joiner.config.Broker, joiner.address)), "cannot found")
	assert.ErrorContains(t, refused(Join(founder.config.Broker.Dir, founder.address, joiner.address)), "cannot join")
	assert.ErrorContains(t, refused(Join(joiner.config.Broker.Dir, joiner.address, joiner.address)), "another member")
	assert.ErrorContains(t, refused(Init(founder.config.Broker, "0.0.0.0:7401")), "advertised address")
	assert.DeepEqual(t, before, []map[string]string{files(t, founder.config.Broker.Dir), files(t, joiner.config.Broker.Dir)})
}

func TestTheDataOfASingleNodeIsNotGivenUpForAJoin(t *testing.T) {
	m := newTestMember(t)
	b, err := broker.Open(m.config.Broker)
	assert.NilError(t, err)
	_, _, err = Init(m.config.Broker, m.address)
	assert.ErrorIs(t, err, datadir.ErrLocked)
	_, err = b.Producer.Push(t.Context(), nil, state.DefaultTenant, nil,
		[]produce.PushItem{{Queue: "q", Payload: []byte("1")}})
	assert.NilError(t, err)
	assert.NilError(t, b.Close(t.Context()))
	before := files(t, m.config.Broker.Dir)

	_, _, err = Join(m.config.Broker.Dir, m.address, "127.0.0.1:1")
	assert.ErrorContains(t, err, "holds the data of a single node")
	assert.DeepEqual(t, before, files(t, m.config.Broker.Dir))
}

func TestAMemberStartsNeitherAsASingleNodeNorWithoutSyncs(t *testing.T) {
	m := newTestMember(t)
	_, _, err := Init(m.config.Broker, m.address)
	assert.NilError(t, err)
	before := files(t, m.config.Broker.Dir)

	_, err = broker.Open(m.config.Broker)
	assert.ErrorIs(t, err, datadir.ErrMember)
	inner := m.config.Broker
	inner.Dir = filepath.Join(inner.Dir, "replica", "00000000000000000001")
	_, err = broker.Open(inner)
	assert.ErrorIs(t, err, datadir.ErrMember)
	m.config.Broker.Sync = log.SyncNever
	_, err = Start(m.config)
	assert.ErrorContains(t, err, "QUEEN_FSYNC=always")
	assert.DeepEqual(t, before, files(t, m.config.Broker.Dir))
}

func TestOneVoterServesOnlyIfAllowed(t *testing.T) {
	t.Parallel()
	m := newTestMember(t)
	m.found()
	eventually(t, "it leads", func() bool { return m.Route().Leads })
	assert.Assert(t, m.Route().Broker == nil && strings.Contains(m.Status().NotReady, "1 of the 3 voters"), m.Status().NotReady)
	m.stop()
	m.config.AllowFewerVoters = true
	m.start()
	_, b := testCluster{m}.leader()
	push(t, b, 0, 1)
}

func TestAJoinWithAnotherSecretIsRefused(t *testing.T) {
	t.Parallel()
	founder, joiner := newTestMember(t), newTestMember(t)
	var err error
	joiner.config.Credentials, err = peer.FromSecrets(strings.Repeat("77", 32))
	assert.NilError(t, err)
	founder.found()
	joiner.joinThrough(founder)
	assert.ErrorContains(t, joiner.failure(), "QUEEN_RAFT_TOKEN")
	assert.Equal(t, len(founder.Status().Members), 1)
}

func TestAMemberOfAnotherClusterIsRefused(t *testing.T) {
	t.Parallel()
	one, other := newTestMember(t), newTestMember(t)
	one.found()
	other.found()
	_, err := one.DialLeader(t.Context(), Route{Leader: other.Status().Self, Address: other.address})
	assert.ErrorContains(t, err, "is a member of the cluster "+other.Status().Cluster.String())
}

func TestACopyOfADirectoryDoesNotRunBesideTheOriginal(t *testing.T) {
	t.Parallel()
	original, twin := newTestMember(t), newTestMember(t)
	_, _, err := Init(original.config.Broker, original.address)
	assert.NilError(t, err)
	assert.NilError(t, os.CopyFS(twin.config.Broker.Dir, os.DirFS(original.config.Broker.Dir)))
	original.start()
	for _, twin.config.Listen = range []string{"", twin.address} {
		_, err = Start(twin.config)
		assert.ErrorIs(t, err, ErrSetup)
		assert.ErrorContains(t, err, "If this directory is a copy")
	}
}

func TestAnOldCopyOfADirectoryNeverRunsAgain(t *testing.T) {
	c := startCluster(t, nil)
	m, image := c.follower(), t.TempDir()
	m.stop()
	assert.NilError(t, os.CopyFS(image, os.DirFS(m.config.Broker.Dir)))
	m.start()
	_, b := c.leader()
	push(t, b, 0, 5)
	c.awaitEqualDigests()
	c.otherThan(m).stop() // so that the next commit needs the acknowledgement of m
	push(t, b, 5, 10)
	m.stop()

	m.config.Broker.Dir = image
	m.start()
	assert.ErrorContains(t, m.failure(), "old copy")
	m.stop()
	_, err := Start(m.config)
	assert.ErrorContains(t, err, "queend cluster replace")
}

// otherThan returns the follower that m is not.
func (c testCluster) otherThan(m *testMember) *testMember {
	leader, _ := c.leader()
	return c[slices.IndexFunc(c, func(x *testMember) bool { return x != m && x != leader })]
}
