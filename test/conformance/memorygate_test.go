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
	refused := false
	for round := 0; round < 1000 && !refused; round++ {
		items := make([]string, 500)
		for i := range items {
			items[i] = item(q, fmt.Sprintf("%0300d", round*len(items)+i), "a", "1")
		}
		got := e.post("/api/v1/push", `{"items":[`+strings.Join(items, ",")+`]}`)
		refused = got.status != http.StatusCreated
		if refused {
			got.obj(http.StatusServiceUnavailable).is("code", "memory_full")
		}
	}
	if !refused {
		t.Fatal("more partitions were accepted than fit into the memory")
	}
	b.Stop()
	e = b.Restart(t)
	e.get("/api/v1/pop/queue/" + q).obj(http.StatusOK)
}
