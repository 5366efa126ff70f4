package operator

import (
	"errors"
	"io"
	"net/http"
	"strings"
	"testing"

	"gotest.tools/v3/assert"
	"gotest.tools/v3/poll"

	"queend/internal/exit"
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
					var page strings.Builder
					if err := metricsOf(m, &page); err != nil || !strings.Contains(page.String(), "\nqueen_file_buffer_failed "+want+"\n") {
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
		assert.Equal(t, strings.Count(c.run(b, exit.OK, "", "spool", "export"), `"payload":`+payload), 3)
		first, err := c.client(b).ListSetAside(t.Context(), "", 1, false)
		assert.NilError(t, err)
		for _, want := range []int64{1, 0} {
			deleted, err := c.client(b).ClearSetAside(t.Context(), first[0].ID)
			assert.NilError(t, err)
			assert.Equal(t, deleted, want)
		}
		c.run(b, exit.Usage, "would delete 2 records", "spool", "clear")
		c.run(b, exit.OK, "deleted 2 records", "spool", "clear", "-yes")
		c.run(b, exit.Empty, "no records", "spool", "export")
		c.run(b, exit.OK, "spool.clear", "audit")
		awaitCount("0")
	}
}

func metricsOf(b *harness.Broker, to io.Writer) error {
	resp, err := http.Get(b.URL + "/metrics/prometheus")
	if err != nil {
		return err
	}
	_, err = io.Copy(to, resp.Body)
	return errors.Join(err, resp.Body.Close())
}
