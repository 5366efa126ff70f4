package client

import (
	"errors"
	"net/http"
	"net/http/httptest"
	"testing"
)

// The first release ignores unknown members, so it would carry a dry run out.
func TestAnOldBrokerGetsNoRequestThatItWouldMisread(t *testing.T) {
	old := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Method != http.MethodGet {
			t.Errorf("%s was sent", r.URL)
		}
		http.NotFound(w, r)
	}))
	defer old.Close()
	c, err := New(old.URL, "")
	if err != nil {
		t.Fatal(err)
	}
	refused := func(_ any, err error) {
		t.Helper()
		if !errors.Is(err, errors.ErrUnsupported) {
			t.Error(err)
		}
	}
	refused(c.Configure(t.Context(), QueueConfig{Queue: "q", DryRun: true}))
	refused(c.Seek(t.Context(), Seek{Queue: "q", ToEnd: true, DryRun: true}))
	refused(c.Seek(t.Context(), Seek{Queue: "q", Partition: "p", Offset: new(int64(0))}))
	refused(c.ReplayOne(t.Context(), SingleReplay{ID: "id", Payload: []byte("1")}))
	refused(c.ReplayMany(t.Context(), BulkReplay{OnlyGroup: true}))
}
