package conformance

import (
	"net/http"
	"slices"
	"strings"
	"testing"
)

// holds checks how many messages a batch has.
func (b batch) holds(want int) batch {
	b.t.Helper()
	if len(b.msgs) != want {
		b.t.Fatalf("%s: delivered %d messages, want %d", b.of, len(b.msgs), want)
	}
	return b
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

func TestFL10_TheRemedyForAHotDefaultPartitionNamesTheOption(t *testing.T) {
	e := shared(t)
	for partition, want := range map[string]bool{"Default": true, "p": false} {
		q, g := e.queue(), e.name("g")
		e.pushItems(slices.Repeat([]string{item(q, partition, "", "1")}, 150)...)
		e.pop(q, all(g), "batch=1")
		findings := e.get(groupPath(g, q) + "/diagnosis").obj(http.StatusOK).list("findings")
		remedy := find(t, findings, "cause", "hot_partition").str("remedy")
		if strings.Contains(remedy, "delivery=parallel") != want {
			t.Errorf("the remedy for the partition %s is %q", partition, remedy)
		}
	}
}
