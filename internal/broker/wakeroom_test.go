package broker

import (
	"testing"

	"gotest.tools/v3/assert"

	"queend/internal/queue/consume"
)

func withRoom(batch, partitions int) func(*consume.PopRequest) {
	return func(req *consume.PopRequest) { req.Batch, req.Partitions = batch, partitions }
}

func TestR12_OnlyAsManyPopsAreWokenAsThePartitionsNeed(t *testing.T) {
	r := newRig(t)
	first, second := r.parkPoll(withRoom(10, 3)), r.parkPoll(withRoom(10, 3))
	r.pushKey("a", 3)
	assert.Equal(t, second.woken, 0)
	r.pushKey("b", 1)
	assert.Equal(t, second.woken, 1)
	first.gets("a a a")
	second.gets("b")
}

func TestR12_APopPassesOnThePartitionsThatItLeaves(t *testing.T) {
	for _, hangsUp := range []bool{false, true} {
		r := newRig(t)
		first, second, third := r.parkPoll(withRoom(3, 3)), r.parkPoll(withRoom(3, 3)), r.parkPoll(withRoom(3, 3))
		r.pushTo("q", "long", "1", "2", "3")
		r.pushKey("a", 2)
		if hangsUp {
			first.poll.Leave()
			second.gets("1 2 3")
		} else {
			first.gets("1 2 3")
		}
		third.gets("a a")
	}
}
