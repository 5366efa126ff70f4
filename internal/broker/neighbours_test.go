package broker

import (
	"fmt"
	"testing"

	"gotest.tools/v3/assert"

	"queend/internal/queue/consume"
)

// The partitions have runs in more files than one pop reads ahead in.
func TestAPopReadsTheBacklogOfNeighbouringPartitionsWhole(t *testing.T) {
	t.Parallel()
	const partitions, files = 12, 20
	for _, c := range []struct{ delivery, suffix string }{{"ordered", ""}, {"parallel", "/~"}} {
		r := newRig(t)
		r.settings("q", "delivery="+c.delivery)
		want := map[string][]string{}
		for file := range files {
			for p := range partitions {
				name, id := fmt.Sprint(p, c.suffix), fmt.Sprint(p, "-", file)
				r.pushTo("q", name, id)
				want[name] = append(want[name], `"`+id+`"`)
			}
			r.flushed()
		}
		got := map[string][]string{}
		res := r.popReq(func(q *consume.PopRequest) { q.Batch, q.Partitions = partitions*files, partitions })
		for _, m := range res.Messages {
			got[m.Partition] = append(got[m.Partition], string(m.Payload))
		}
		assert.DeepEqual(t, got, want)
	}
}
