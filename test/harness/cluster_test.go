package harness

import (
	"net/http"
	"strings"
	"testing"
)

func TestAClusterOutlivesItsLeader(t *testing.T) {
	c := ClusterForTest(t)
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	must(c.Start())
	for _, end := range []func(*Broker){(*Broker).Kill, (*Broker).Stop} {
		old, err := c.Leader()
		must(err)
		end(old)
		next, err := c.Leader()
		must(err)
		must(c.Start())
		resp, err := http.Post(old.URL+"/api/v1/push", "", strings.NewReader(`{"items":[{"queue":"q","payload":1}]}`))
		must(err)
		if must(resp.Body.Close()); next == old || resp.StatusCode != http.StatusCreated {
			t.Fatalf("status %d through %s; %s leads", resp.StatusCode, old.URL, next.URL)
		}
	}
}
