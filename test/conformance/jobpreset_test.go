package conformance

import (
	"net/http"
	"testing"
)

func TestS5_ConfigureTakesOnlyThePresetJobs(t *testing.T) {
	e := shared(t)
	q := e.queue()
	body := func(members string) string { return `{"queue":` + quote(q) + "," + members + "}" }
	for _, bad := range []string{`"preset":"job"`, `"preset":""`, `"preset":true`, `"options":{"preset":"jobs"}`} {
		e.post("/api/v1/configure", body(bad)).obj(http.StatusBadRequest)
	}
	e.get("/api/v1/resources/queues/" + q).obj(http.StatusNotFound)
	options := e.post("/api/v1/configure", body(`"retryLimit":4,"preset":"jobs"`)).obj(http.StatusOK).at("options")
	options.is("delivery", "parallel", "retryLimit", 4, "maxDeliveries", 5)
}
