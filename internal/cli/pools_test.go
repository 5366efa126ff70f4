package cli

import (
	"strings"
	"testing"

	"gotest.tools/v3/assert"

	"queend/internal/cli/exit"
)

// withPool returns a broker whose default pool has job 1 in a numbered partition and job 2 in that of a priority. The
// partition Default does not exist, and job 3 is in another pool.
func withPool(t *testing.T) *testBroker {
	t.Parallel()
	s := newTestBroker(t)
	s.do("queue configure q -create priorities=true")
	s.drain("g")
	s.do("push q -id one -partition ~2 1")
	s.do("queue configure q delivery=parallel")
	s.do("push q -id two -priority 5 2")
	s.do("push q -id three -partition a/~ 3")
	return s
}

func TestTheExportOfAPoolUndoesItsPurge(t *testing.T) {
	s := withPool(t)
	export := s.do("export -queue q -partition Default")
	assert.Equal(t, strings.Count(export, `"kind":"message"`), 2)
	s.contains(s.do("queue purge q -partition Default -yes"), `2 messages from pool "Default" (all priorities)`)
	s.run(exit.OK, export, "import", "-purged")
	assert.DeepEqual(t, s.workJobs(everyJob), []int{1, 2, 3})
}

func TestASeekSaysWhetherItCoversAPool(t *testing.T) {
	s := withPool(t)
	s.contains(s.do("group seek g q -partition a/~ -to end -dry-run"), `pool "a/~" (all priorities)`)
	s.contains(s.do("group seek g q -partition a/~ -offset 0 -dry-run"), `partition "a/~"`)
}

func TestDeadLettersAreSelectedByPoolWhileTheQueueIsParallel(t *testing.T) {
	s := withPool(t)
	s.stdoutWithInput(exit.OK, s.do("pop q -group g -n 9 -json"), "ack", "-status", "dlq")
	s.do("queue configure q delivery=ordered")
	s.contains(s.do("dlq purge q -partition Default"), "0 would")
	s.do("queue configure q delivery=parallel")
	s.contains(s.do("dlq purge q -partition Default"), "2 would")
	s.contains(s.do("dlq purge q -partition ~p5"), "1 would")
	s.do("dlq replay q -partition Default")
	assert.DeepEqual(t, s.workJobs(everyJob), []int{1, 2})
}

func TestTailFollowsAWholePool(t *testing.T) {
	s := withPool(t)
	assert.Equal(t, strings.Count(s.do("tail q -partition Default -once"), "\n"), 2)
}

func TestAckFindsEachJobInItsPool(t *testing.T) {
	s := withPool(t)
	s.do("group seek g q -to beginning -yes")
	s.do("ack q -group g one two")
	assert.DeepEqual(t, s.workJobs(everyJob), []int{3})
}

func TestAckPrefersTheUnfinishedJobWithAnID(t *testing.T) {
	t.Parallel()
	s := newTestBroker(t)
	s.do("queue configure q -create -jobs priorities=true dedupWindowSeconds=0")
	s.do("push q -id x 1")
	s.do("push q -id x -priority 5 2")
	s.do("pop q -group g -mode all -n 1 -ack")
	s.do("ack q -group g x")
	assert.Equal(t, len(s.workJobs(everyJob)), 0)
}

func TestASkipOfAPoolNamesItsPartitions(t *testing.T) {
	s := withPool(t)
	_, said := s.run(exit.Failure, "", "group", "skip", "g", "q", "Default", "-yes")
	s.contains(said, `has unfinished jobs in "~p5", "~`)
}

func TestAnImportKeepsAnIDThatANumberedPartitionSharesWithItsPool(t *testing.T) {
	t.Parallel()
	from, to := newTestBroker(t), newTestBroker(t)
	from.do("queue configure q -create dedupWindowSeconds=0")
	from.do("push q -id m -partition ~2 1")
	from.do("queue configure q delivery=parallel")
	from.do("push q -id m 1")
	from.do("queue configure q dedupWindowSeconds=3600")
	to.importLines(from.do("export"))
	assert.Equal(t, to.drain("g"), "1 1")
}

func TestTheKeysOfAGroupCountJobs(t *testing.T) {
	s := withPool(t)
	s.do("group flow g q -key-separator / -key-concurrency 1")
	s.do("push q -partition a/~ -priority 2 4 5 6")
	s.do("pop q -group g -n 9")
	s.contains(s.do("group keys g q -json"), `"key":"a","ready":3,"leased":1`)
	s.contains(s.do("why q"), "3 jobs are waiting for that reason")
	s.do("queue configure q delayedProcessing=3600")
	s.contains(s.do("group keys g q -json"), `"key":"a","ready":0,"leased":1`)
}

func TestWhyAdvisesParallelDeliveryOnceAndOnlyWhereItIsAllowed(t *testing.T) {
	t.Parallel()
	s := newTestBroker(t)
	for queue, want := range map[string]int{"q": 1, "q.fifo": 0} {
		s.do("queue configure -create " + queue + " redeliveryDelayMs=3600000")
		s.do("push " + queue + " 1 2")
		s.stdoutWithInput(exit.OK, s.do("pop -n 1 -json "+queue), "ack", "-status", "failed")
		said := s.do("why " + queue)
		assert.Equal(t, strings.Count(said, queue+" delivery=parallel"), want, said)
		assert.Equal(t, strings.Count(strings.Join(strings.Fields(said), " "), "ack every job"), want, said)
	}
}
