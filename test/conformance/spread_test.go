package conformance

import (
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"
)

// spreadQueue creates a queue that spreads over n partitions. more are further options.
func (e *env) spreadQueue(n int, more ...string) string {
	e.Helper()
	q := e.queue()
	e.configure(q, "{"+strings.Join(append(more, fmt.Sprintf(`"spreadPartitions":%d`, n)), ",")+"}")
	return q
}

// pushJobs pushes n items without a transaction id in one request.
func (e *env) pushJobs(q, p string, n int) []node {
	e.Helper()
	return e.pushItems(slices.Repeat([]string{item(q, p, "", "1")}, n)...)
}

// inPartitions checks the partition of each result or message.
func (e *env) inPartitions(list []node, want ...string) {
	e.Helper()
	var got []string
	for _, n := range list {
		got = append(got, n.str("partition"))
	}
	if !slices.Equal(got, want) {
		e.Fatalf("the partitions are %q, want %q", got, want)
	}
}

// holds checks how many messages a batch has.
func (b batch) holds(want int) batch {
	b.t.Helper()
	if len(b.msgs) != want {
		b.t.Fatalf("%s: delivered %d messages, want %d", b.of, len(b.msgs), want)
	}
	return b
}

func TestFL1_MessagesWithoutAPartitionAreSpread(t *testing.T) {
	e := shared(t)
	q, plain := e.spreadQueue(10), e.queue()
	empty := `{"queue":` + quote(q) + `,"partition":"","payload":1}`
	e.inPartitions(e.pushItems(item(q, "", "", "1"), empty, item(q, "Default", "", "1")), "~0", "~1", "~2")
	e.pushJobs(plain, "", 1)[0].lacks("partition")
	e.inPartitions(e.pop(plain).msgs, "Default")
}

func TestFL2_ANameThatEndsInATildeIsAPool(t *testing.T) {
	e := shared(t)
	q := e.spreadQueue(10)
	e.inPartitions(e.pushJobs(q, "acme/~", 2), "acme/~0", "acme/~1")
	e.inPartitions(e.pushJobs(q, "other/~", 1), "other/~0")
	e.push(q, "ordered", "a", "b")[1].is("offset", 1).lacks("partition")
	e.pin(q, "ordered").want("a", "b")
}

func TestFL2_TheLongestNameOfAPoolMustFit(t *testing.T) {
	e := shared(t)
	q := e.spreadQueue(100)
	pool := strings.Repeat("p", 411-len(q)-len("~99")) + "~"
	results := e.pushItems(item(q, pool, "", "1"), item(q, "p"+pool, "", "1"))
	results[0].is("status", "queued", "partition", pool+"0")
	results[1].is("status", "failed").lacks("partition")
}

// The XXH64 of "a" is 0xd24ec4f1a98c6e5b, and that of "abc" 0x44bc2cf5ad770999.
func TestFL3_TheHashOfAnIDNeverChanges(t *testing.T) {
	e := shared(t)
	q := e.spreadQueue(10_000)
	first := e.push(q, "", "a", "abc")
	e.inPartitions(first, "~2955", "~2249")
	e.inPartitions(e.push(q, "acme/~", "a"), "acme/~2955")
	e.pushItems(item(q, "", "a", "2"))[0].
		is("status", "duplicate", "partition", "~2955", "message_id", first[0].str("message_id"))
}

func TestFL4_AJobGetsTheFirstPartitionWithoutABacklog(t *testing.T) {
	e := shared(t)
	q := e.spreadQueue(10)
	e.inPartitions(e.pushJobs(q, "", 3), "~0", "~1", "~2")
	leased := e.pin(q, "~1")
	e.inPartitions(e.pushJobs(q, "", 1), "~3")
	e.finish("", leased)
	e.inPartitions(e.pushJobs(q, "", 2), "~1", "~4")
}

func TestFL4_ABacklogLastsUntilEveryGroupIsDone(t *testing.T) {
	e := shared(t)
	q, fast, slow := e.spreadQueue(10), e.name("fast"), e.name("slow")
	e.popNone(q, all(fast))
	e.popNone(q, all(slow))
	e.pushJobs(q, "", 1)
	e.finish(fast, e.pop(q, group(fast)))
	e.inPartitions(e.pushJobs(q, "", 1), "~1")
	e.finish(slow, e.pop(q, group(slow)).holds(2))
	e.inPartitions(e.pushJobs(q, "", 2), "~0", "~2")
}

func TestFL4_BusyPartitionsTakeTurns(t *testing.T) {
	e := shared(t)
	q := e.spreadQueue(2)
	e.inPartitions(e.pushJobs(q, "", 2), "~0", "~1")
	for _, want := range []string{"~0", "~1", "~0"} {
		e.inPartitions(e.pushJobs(q, "", 1), want)
	}
}

func TestFL4_WithoutADedupWindowIDsDecideNothing(t *testing.T) {
	e := shared(t)
	e.inPartitions(e.push(e.spreadQueue(10, `"dedupWindowSeconds":0`), "", "a", "a"), "~0", "~1")
}

func TestFL5_JobsThatShareAPartitionWaitForEachOther(t *testing.T) {
	e := shared(t)
	q := e.spreadQueue(1, `"redeliveryDelayMs":600000`)
	e.push(q, "", "a", "b")
	b := e.pop(q).want("a")
	e.popNone(q)
	accepted(e.ack("", b, "a=failed")...)
	e.popNone(q)
}

func TestFL6_ATransactionNamesTheChosenPartition(t *testing.T) {
	e := shared(t)
	q := e.spreadQueue(10_000)
	results := e.transact(txPush(item(q, "", "", "1"), item(q, "", "a", "1"), item(q, "p", "", "1"))).list("results")
	e.inPartitions(results[:2], "~0", "~2955")
	results[2].lacks("partition")
}

func TestFL6_ADelayedJobGetsItsPartitionWhenItFires(t *testing.T) {
	e := shared(t)
	q := e.spreadQueue(10_000)
	e.pushItems(item(q, "", "", `1,"delayMs":50`))[0].is("status", "scheduled").lacks("partition")
	e.inPartitions(e.popSoon(q).msgs, "~0")
	e.timers(timer(q, "a", 50))
	e.inPartitions(e.popSoon(q).msgs, "~2955")
}

func TestFL6_ASpooledJobGetsItsPartitionWhenItIsDrained(t *testing.T) {
	_, e := own(t)
	q := e.spreadQueue(10)
	e.maintenance("maintenance", true)
	e.pushJobs(q, "", 2)[0].is("status", "buffered").lacks("partition")
	e.maintenance("maintenance", false)
	e.eventually("the spool is drained", func() bool { return e.pending(q, "") == 2 })
	e.pin(q, "~0").holds(1)
	e.pin(q, "~1").holds(1)
}

func TestFL6_AReplayKeepsThePartition(t *testing.T) {
	e := shared(t)
	q := e.queue()
	first, second := e.deadLetter(q, "Default", "a"), e.deadLetter(q, "Default", "b")
	e.configure(q, `{"spreadPartitions":1}`)
	e.replay(first.str("id"), "{}").obj(http.StatusOK).is("partition", "Default")
	e.pin(q, "Default").holds(1)
	e.replay(second.str("id"), `{"partition":"acme/~"}`).obj(http.StatusOK).is("partition", "acme/~0")
	e.pin(q, "acme/~0").holds(1)
}

func TestFL7_ANewNumberMovesNothing(t *testing.T) {
	e := shared(t)
	q := e.spreadQueue(10_000)
	warns := func(options, text string) {
		t.Helper()
		if got := e.configure(q, options).at("warnings").text(); !strings.Contains(got, text) {
			t.Errorf("the warnings for %s lack %q: %s", options, text, got)
		}
	}
	e.push(q, "", "a")
	warns(`{"spreadPartitions":10}`, "spreadPartitions has changed")
	e.inPartitions(e.push(q, "", "a"), "~5")
	e.pin(q, "~2955").want("a")
	warns(`{}`, "spreadPartitions is now off")
	e.push(q, "", "a")[0].lacks("partition")
}

func TestFL8_PerPartitionLimitsAPopOfAnyQueue(t *testing.T) {
	e := shared(t)
	q := e.queue()
	e.push(q, "p1", "a", "b", "c")
	e.push(q, "p2", "d", "e", "f")
	b := e.pop(q, "partitions=2", "perPartition=2").holds(4)
	if got := slices.Sorted(slices.Values(b.ids())); !slices.Equal(got, []string{"a", "b", "d", "e"}) {
		t.Errorf("delivered %v, want the first two of each partition", got)
	}
	e.pin(q, "p1", all(e.name("g")), "perPartition=1").want("a")
	for _, value := range []string{"0", "-1"} {
		e.get(popPath(q, "perPartition="+value)).want(http.StatusBadRequest)
	}
}

func TestFL9_EightWorkersShareAHundredJobsAndOnlyTheFailedOneComesAgain(t *testing.T) {
	e := shared(t, "FL5")
	q := e.spreadQueue(10_000)
	e.pushJobs(q, "", 100)
	var pops []*pending
	for range 8 {
		pops = append(pops, e.start("GET", popPath(q, "batch=1"), ""))
	}
	var held []batch
	for _, p := range pops {
		held = append(held, p.wait(10*time.Second).asBatch().holds(1))
	}
	held = append(held, e.pop(q).holds(64), e.pop(q).holds(28))
	e.popNone(q)

	failed := held[0].ids()[0]
	accepted(e.ack("", held[0], failed+"=failed")...)
	for _, b := range held[1:] {
		e.finish("", b)
	}
	e.finish("", e.pop(q).want(failed).attempt(2))
	e.depth(q, "").is("pending", 0)
}

func TestFL9_CompletingAJobCompletesNoOtherOfItsBatch(t *testing.T) {
	e := shared(t)
	q := e.spreadQueue(10)
	e.pushJobs(q, "", 5)
	b := e.pop(q, "batch=3").holds(3)
	accepted(e.ack("", b, b.ids()[2]+"=completed")...)
	e.depth(q, "").is("pending", 4)
}

func TestFL9_OnlyAPartitionInAPoolGivesOneMessage(t *testing.T) {
	e := shared(t, "FL8")
	q := e.spreadQueue(1)
	e.push(q, "", "a", "b", "c")
	e.push(q, "ordered", "d", "e")
	e.pin(q, "ordered").want("d", "e")
	e.finish("", e.pop(q).want("a"))
	e.pop(q, "perPartition=5").want("b", "c")
}

func TestFL9_ADiscoveryPopClaimsOnePartition(t *testing.T) {
	e := shared(t)
	q, namespace := e.queue(), e.name("ns")
	body := `{"queue":` + quote(q) + `,"namespace":` + quote(namespace) + `,"options":{"spreadPartitions":2}}`
	e.post("/api/v1/configure", body).want(http.StatusOK)
	e.pushJobs(q, "", 4)
	e.get(discPath("namespace=" + arg(namespace))).asBatch().holds(1)
}

func TestFL10_TheRemedyForAHotDefaultPartitionNamesTheOption(t *testing.T) {
	e := shared(t)
	for partition, want := range map[string]bool{"Default": true, "p": false} {
		q, g := e.queue(), e.name("g")
		e.pushJobs(q, partition, 150)
		e.pop(q, all(g), "batch=1")
		findings := e.get(groupPath(g, q) + "/diagnosis").obj(http.StatusOK).list("findings")
		remedy := find(t, findings, "cause", "hot_partition").str("remedy")
		if strings.Contains(remedy, "delivery=parallel") != want {
			t.Errorf("the remedy for the partition %s is %q", partition, remedy)
		}
	}
}
