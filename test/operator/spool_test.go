package operator

import (
	"net/http"
	"strings"
	"testing"

	"gotest.tools/v3/assert"
	"gotest.tools/v3/poll"

	"queend/internal/cli/exit"
	"queend/test/harness"
)

func TestRecordsThatWereSetAsideCanBeListedExportedAndCleared(t *testing.T) {
	t.Parallel()
	settings := []string{"QUEEN_ENTRY_MAX_BYTES=10000", "QUEEN_ENCRYPTION_KEY=" + strings.Repeat("07", 32)}
	single := harness.ForTest(t, settings...)
	c := &cluster{Cluster: harness.ClusterForTest(t, settings...), t: t}
	c.must(single.Start())
	c.must(c.Start())
	payload := `"` + strings.Repeat("x", 8000) + `"` // it fits now, but not once it has to be encrypted
	for _, members := range [][]*harness.Broker{{single}, c.Members} {
		b := members[len(members)-1]
		awaitCount := func(want string) {
			for _, m := range members {
				poll.WaitOn(t, func(poll.LogT) poll.Result {
					page, err := m.Get(http.DefaultClient, "/metrics/prometheus")
					if err != nil || !strings.Contains(string(page.Body), "\nqueen_file_buffer_failed "+want+"\n") {
						return poll.Continue("not %s records: %v", want, err)
					}
					return poll.Success()
				}, poll.WithTimeout(patience))
			}
		}
		c.run(b, exit.Empty, "no records", "spool", "list")
		c.run(b, exit.OK, "", "maintenance", "-push", "on")
		for range 3 {
			c.run(b, exit.OK, "", "push", "large", payload)
		}
		c.run(b, exit.OK, "", "queue", "configure", "-create", "large", "encryptionEnabled=true")
		c.run(b, exit.OK, "", "maintenance", "-push", "off")
		awaitCount("3")

		assert.Equal(t, strings.Count(c.run(b, exit.OK, "", "spool", "list"), "large"), 3)
		all, err := c.client(b).ListSetAside(t.Context(), "", 3, false)
		assert.NilError(t, err)
		for _, unknown := range []string{"3-8", "0-3", "1-9"} {
			_, err := c.client(b).ClearSetAside(t.Context(), unknown)
			assert.ErrorContains(t, err, "is not the id of a record")
		}
		exported := c.run(b, exit.OK, "queend spool clear -through "+all[2].ID, "spool", "export")
		assert.Equal(t, strings.Count(exported, `"payload":`+payload), 3)
		for _, want := range []int64{1, 0} {
			deleted, err := c.client(b).ClearSetAside(t.Context(), all[0].ID)
			assert.NilError(t, err)
			assert.Equal(t, deleted, want)
		}
		if len(members) > 1 { // what was cleared stays so under the next leader, and after a restart
			leader, err := c.Leader()
			c.must(err)
			leader.Kill()
			c.must(leader.Start())
			c.must(c.AwaitHealthy())
		}
		awaitCount("2")
		c.run(b, exit.Usage, "-through", "spool", "clear", "-yes")
		c.run(b, exit.Usage, "would delete 2 records", "spool", "clear", "-through", all[2].ID)
		c.run(b, exit.OK, "deleted 1 record", "spool", "clear", "-yes", "-through", all[1].ID)
		c.run(b, exit.OK, "deleted 1 record", "spool", "clear", "-yes", "-through", all[2].ID)
		c.run(b, exit.OK, "deleted 0 records", "spool", "clear", "-yes", "-through", all[2].ID)
		c.run(b, exit.Empty, "no records", "spool", "export")
		c.run(b, exit.OK, "spool.clear", "audit")
		awaitCount("0")
	}
}
