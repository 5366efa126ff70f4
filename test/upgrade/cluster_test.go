package upgrade

import (
	"fmt"
	"slices"
	"strconv"
	"testing"

	"gotest.tools/v3/assert"

	"queend/test/harness"
)

// cluster has three members that were founded by a released program, and a load that uses all of them.
type cluster struct {
	*harness.Cluster
	t    *testing.T
	old  release
	c    *client
	load *load

	steps        int
	checkSamples func() // of those that were stored after the previous step
}

func startCluster(t *testing.T, r release) *cluster {
	t.Parallel()
	c := &cluster{t: t, old: r}
	c.Cluster = harness.ClusterOfProgram(t, r.program(t), settings...)
	assert.NilError(t, c.Start())
	c.c = newClient(t, c.Members...)
	c.load, c.checkSamples = newLoad(c.c, r), storeSamples(c.c, "first", r)
	return c
}

// step changes the cluster under load. Afterwards it must continue from the samples of the previous step,
// and its members must agree, whichever programs they run.
func (c *cluster) step(change func()) {
	c.t.Helper()
	c.steps++
	c.t.Log("step", c.steps) // a failure of a worker does not show where the test was
	c.load.during(func() {
		change()
		assert.NilError(c.t, c.AwaitHealthy())
	})
	c.checkSamples()
	c.checkSamples = storeSamples(c.c, fmt.Sprint("step", c.steps), c.old)
	assert.NilError(c.t, c.AwaitEqualDigests())
}

func (c *cluster) restart(b *harness.Broker, program string) {
	c.t.Helper()
	c.step(func() {
		stop(c.t, b)
		c.start(b, program)
	})
}

// crash is like restart, but leaves a log that the next program has to replay.
func (c *cluster) crash(b *harness.Broker, program string) {
	c.t.Helper()
	c.step(func() {
		b.Kill()
		c.start(b, program)
	})
}

func (c *cluster) start(b *harness.Broker, program string) {
	c.t.Helper()
	b.Program = program
	assert.NilError(c.t, c.Start())
}

// replace makes a new member of a follower, to which the leader has to send a snapshot.
func (c *cluster) replace(b, leader *harness.Broker, program string) {
	c.t.Helper()
	c.step(func() {
		stop(c.t, b)
		b.Program = program
		run(c.t, b, 0, "", "cluster", "replace", "-advertise", c.addressOf(b), "-peer", c.addressOf(leader))
		assert.NilError(c.t, c.Start())
		await(c.t, "the new member is a voter", func() bool { return c.view(leader).Spare == 1 })
	})
	assert.Equal(c.t, c.view(b).LeaderID, c.view(leader).Self)
}

func (c *cluster) addressOf(b *harness.Broker) string { return c.Peers[slices.Index(c.Members, b)] }

type view struct {
	Self, LeaderID        uint64
	Spare, ClusterVersion int
}

func (c *cluster) view(b *harness.Broker) (v view) {
	c.t.Helper()
	newClient(c.t, b).must("GET /api/v1/raft/members", nil, &v)
	return v
}

// transfer makes a member the leader, and waits until every member can pass a request on to it.
func (c *cluster) transfer(leader *harness.Broker) {
	c.t.Helper()
	id := c.view(leader).Self
	await(c.t, "the member takes the lead", func() bool { // it is refused until the leader has heard that it is current
		code, _, err := leader.Command("cluster", "transfer", strconv.FormatUint(id, 10))
		return code == 0 && err == nil
	})
	for _, b := range c.Members {
		await(c.t, "all follow it", func() bool {
			return c.view(b).LeaderID == id && newClient(c.t, b).try("GET /api/v1/resources/namespaces", nil, nil) == nil
		})
	}
	await(c.t, "it hears all", func() bool { return c.view(leader).Spare == 1 })
}

func (c *cluster) lead(b *harness.Broker) {
	c.t.Helper()
	c.step(func() { c.transfer(b) })
}

// finish checks the copy of each member: by making it the leader, which serves all reads, and with queend verify.
func (c *cluster) finish() {
	for _, b := range c.Members {
		c.transfer(b)
		c.load.check()
	}
	c.checkSamples()
	assert.NilError(c.t, c.AwaitEqualDigests())
	c.Stop()
	for _, b := range c.Members {
		verify(c.t, b)
	}
}

func TestCL25_AClusterIsUpgradedOneMemberAtATimeUnderLoad(t *testing.T) {
	c := startCluster(t, release4)
	first, second, third := c.Members[0], c.Members[1], c.Members[2]

	c.lead(first)
	c.restart(second, current)
	c.crash(third, current)
	c.transfer(first)
	run(t, second, 1, "upgrade its program first", "cluster", "upgrade")
	c.transfer(second)
	run(t, second, 1, "upgrade its program first", "cluster", "upgrade")
	c.lead(second)
	c.lead(first)
	c.crash(first, current)
	c.step(func() { upgradeCluster(t, second) })
	c.finish()
}

func TestCL13_SnapshotsPassBetweenTheVersions(t *testing.T) {
	c := startCluster(t, release4)
	first, second, third := c.Members[0], c.Members[1], c.Members[2]

	c.lead(first)
	c.replace(second, first, current)
	c.lead(second)
	c.replace(third, second, c.old.program(t))
	c.finish()
}

func TestP11_EitherVersionFindsTheDuplicatesOfASpreadQueueThatStaysOrdered(t *testing.T) {
	c := startCluster(t, release4)
	first, second := c.Members[0], c.Members[1]
	c.transfer(first)
	c.c.configure("spread.fifo", object{"spreadPartitions": 1000})
	c.restart(second, current)

	var ids []string
	for i, leader := range []*harness.Broker{first, second, first, second} {
		c.transfer(leader)
		ids = append(ids, strconv.Itoa(i))
		for j, pushed := range c.c.push("spread.fifo", ids...) {
			assert.Equal(t, pushed.Status == "duplicate", j < i, "id %d under leader %d", j, i)
		}
	}
}

func TestCL26_EitherVersionDrainsTheSpoolOfTheOther(t *testing.T) {
	c := startCluster(t, release4)
	first, second := c.Members[0], c.Members[1]
	c.restart(second, current)

	spooled := &load{t: t}
	for _, queue := range []string{"spooled", "secrets"} {
		spooled.workers = append(spooled.workers, &producer{c: c.c, queue: queue, partition: "spooled", spooled: true})
	}
	for _, leaders := range [][2]*harness.Broker{{first, second}, {second, first}} {
		c.transfer(leaders[0])
		c.c.setMaintenance(true)
		spooled.during(func() { c.transfer(leaders[1]) })
		c.c.setMaintenance(false)
		spooled.check()
	}
	c.finish()
}

func TestCL25_AnOldClusterRaisesItsVersionAndLocksTheOldProgramOut(t *testing.T) {
	c := startCluster(t, release2)
	first, second, third := c.Members[0], c.Members[1], c.Members[2]

	c.step(func() { // the members of this release cannot work with the current ones
		c.Stop()
		for _, b := range c.Members {
			b.Program = current
		}
		assert.NilError(t, c.Start())
	})
	c.lead(first)
	assert.Equal(t, c.view(first).ClusterVersion, 4)
	c.c.configure("jobs", object{"delivery": "parallel"})
	c.step(func() {
		stop(t, third)
		checkRefusal(t, third, c.old.program(t), "this program knows up to")
		c.start(third, current)
	})
	c.step(func() { run(t, second, 0, "the cluster version is 5", "cluster", "upgrade") })
	c.step(func() {
		stop(t, third)
		checkRefusal(t, third, release4.program(t), "this program knows up to")
		c.start(third, current)
	})
	c.finish()
}

func TestCL25_NoMemberLeadsBesideOneThatCouldNotReadItsRecords(t *testing.T) {
	c := startCluster(t, release3)
	first, second, third := c.Members[0], c.Members[1], c.Members[2]

	c.lead(first)
	c.restart(second, current)
	c.crash(first, c.old.program(t))
	assert.Assert(t, c.view(second).LeaderID != c.view(second).Self)
	assert.Equal(t, c.view(second).ClusterVersion, 3)
	c.lead(first)
	c.crash(third, current)
	c.restart(first, current)
	assert.Equal(t, c.view(first).ClusterVersion, 4)
	c.finish()
}
