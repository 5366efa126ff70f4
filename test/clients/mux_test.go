package clients

import (
	"strconv"
	"testing"
	"time"

	"gotest.tools/v3/assert"
)

// The connection is cut in turn while a push is on its way, and while a step is.
func TestACutMultiplexedConnectionLosesAndDoublesNothing(t *testing.T) {
	inEveryClient(t, func(r *rig) {
		r.startBroker()
		d := r.startDriver()
		d.declareJobs(0, 0)
		d.work(2, 2)
		var want []string
		for data, cuts := 0, 0; cuts < 4; data++ {
			assert.Assert(r, data < 900, "the client has opened only %d multiplexed connections", cuts)
			time.Sleep(20 * time.Millisecond) // a client opens at most one a second
			cutsPush := cuts%2 == 0
			d.begin(command{Do: "push", Payloads: []int{data}})
			if cutsPush {
				cuts += r.cutUpgraded()
			}
			id := d.end().IDs[0]
			r.next(data).action <- action{Do: "step", To: "out"}
			if !cutsPush {
				cuts += r.cutUpgraded()
			}
			stepped := r.next(data)
			stepped.finish(nil)
			// A step is not repeated if its outcome is unknown. Its job fails, unless the step has reached the broker.
			if stepped.Note != "ok" && d.do(command{Do: "result", ID: id}).State == "failed" {
				d.do(command{Do: "retry", ID: id})
				r.then(r.next(data), action{Do: "step", To: "out"}).finish(nil)
			}
			d.ends(id, "completed", nil)
			want = append(want, strconv.Itoa(data))
		}
		d.do(command{Do: "stop"})
		assert.DeepEqual(r, r.steal("out", "", 0), want)
		assert.Equal(r, len(r.steal(queue, "other", 0)), len(want))
	})
}
