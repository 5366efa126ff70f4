package conformance

import (
	"fmt"
	"net/http"
	"strings"
	"testing"
)

func TestA20_EndlessPartitionsAreRefusedAndTheBrokerRestarts(t *testing.T) {
	b, e := own(t, "GOMEMLIMIT=128MiB")
	q := e.queue()
	refused, accepted := false, int64(0)
	for round := 0; round < 1000 && !refused; round++ {
		items := make([]string, 500)
		for i := range items {
			items[i] = item(q, fmt.Sprintf("%0300d", round*len(items)+i), "a", "1")
		}
		got := e.post("/api/v1/push", `{"items":[`+strings.Join(items, ",")+`]}`)
		refused = got.status != http.StatusCreated
		if refused {
			got.obj(http.StatusServiceUnavailable).is("code", "memory_full")
		} else {
			accepted += int64(len(items))
		}
	}
	if !refused {
		t.Fatal("more partitions were accepted than fit into the memory")
	}
	b.Kill()
	e = b.Restart(t)
	retained := e.retained(q)
	if retained != accepted {
		t.Fatalf("%d messages after the restart, want %d", retained, accepted)
	}
	e.get("/api/v1/pop/queue/" + q).obj(http.StatusOK)
}
