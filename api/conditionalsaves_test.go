package api

import (
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
)

const (
	savedGroup    = "/api/v1/consumer-groups/g/queues/q"
	savedFlow     = savedGroup + "/flow"
	savedKey      = savedFlow + "/keys/acme"
	unconditional = "X-Other: 1"
)

// saver sends requests with one header each.
type saver struct{ c *rawConn }

func (s saver) do(status int, method, path, body, header string, texts ...string) response {
	s.c.send(request11(method, path, body, header))
	return s.c.expect(status, texts...)
}

func (s saver) ok(method, path, body string, texts ...string) response {
	return s.do(200, method, path, body, unconditional, texts...)
}

// seen returns the condition that what a request shows is still there.
func (s saver) seen(method, path, body string) string {
	return "If-Match: " + s.ok(method, path, body).header.Get("ETag")
}

func withSaver(t *testing.T, test func(s saver)) {
	t.Helper()
	onEveryPath(t, func(_ *testing.T, _ *testServer, c *rawConn) {
		s := saver{c}
		s.do(201, "POST", "/api/v1/push", `{"items":[{"queue":"q","payload":1}]}`, unconditional)
		s.ok("POST", savedGroup+"/seek", `{"toBeginning":true}`)
		test(s)
	})
}

func TestAConditionalConfigureSparesNewerOptionsAndDeletedQueues(t *testing.T) {
	withSaver(t, func(s saver) {
		const path, dryRun = "/api/v1/configure", `{"queue":"q","mode":"merge","dryRun":true}`
		retries := func(n int) string { return fmt.Sprintf(`{"queue":"q","options":{"retryLimit":%d}}`, n) }
		seen := s.seen("POST", path, dryRun)
		s.do(200, "POST", path, retries(7), seen)
		s.do(412, "POST", path, retries(8), seen, `"code":"precondition_failed"`, "has changed")
		s.do(412, "POST", path, dryRun, seen)
		s.do(412, "POST", path, retries(8), "If-None-Match: *")
		s.do(412, "POST", path, retries(8), "If-None-Match: unquoted")
		s.ok("POST", path, dryRun, `"retryLimit":7`)

		seen = s.seen("POST", path, dryRun)
		s.ok("DELETE", "/api/v1/resources/queues/q", "")
		s.do(412, "POST", path, retries(8), seen, "no longer exists")
		s.do(200, "POST", path, retries(7), "If-None-Match: *")
		s.do(412, "POST", path, retries(8), seen) // it is another queue, with the same options
	})
}

func TestAConditionalSeekSparesAnotherSeekAndADeletedGroup(t *testing.T) {
	withSaver(t, func(s saver) {
		const toEnd, dryRun = `{"toEnd":true}`, `{"toEnd":true,"dryRun":true}`
		for _, path := range []string{savedGroup + "/seek", savedGroup + "/partitions/Default/seek"} {
			s.ok("POST", path, `{"toBeginning":true}`)
			seen := s.seen("POST", path, dryRun)
			s.ok("GET", "/api/v1/pop/queue/q?consumerGroup=g&autoAck=true", "")
			s.do(200, "POST", path, `{"toBeginning":true}`, seen, `"repeated":1`)
			s.do(412, "POST", path, toEnd, seen, "has changed")
			s.ok("POST", path, dryRun, `"skipped":1`)

			seen = s.seen("POST", path, dryRun)
			s.ok("DELETE", savedGroup, "")
			s.do(412, "POST", path, toEnd, seen, "no longer exists")
			s.ok("POST", path, dryRun, `"groupCreated":true`)
		}
	})
}

func TestConditionalPoliciesAndOverridesSpareNewerOnes(t *testing.T) {
	withSaver(t, func(s saver) {
		seen := s.seen("GET", savedFlow, "")
		s.do(200, "PUT", savedFlow, `{"concurrency":2}`, seen)
		s.do(412, "PUT", savedFlow, `{"concurrency":3}`, seen)
		s.do(412, "DELETE", savedFlow, "", seen)
		s.ok("GET", savedFlow, "", `"concurrency":2`)

		s.do(200, "PUT", savedKey, `{"weight":2}`, "If-None-Match: *")
		s.do(412, "PUT", savedKey, `{"weight":3}`, "If-None-Match: *")
		seen = s.seen("GET", savedKey, "")
		s.ok("POST", savedKey+"/pause", "")
		s.do(200, "PUT", savedKey, `{"weight":4}`, seen)
		s.do(412, "DELETE", savedKey, "", seen)
		s.ok("GET", savedKey, "", `"weight":4`)

		s.do(200, "DELETE", savedFlow, "", s.seen("GET", savedFlow, ""))
		seen = s.seen("GET", savedFlow, "")
		s.ok("DELETE", savedGroup, "")
		s.do(412, "PUT", savedFlow, `{}`, seen)
	})
}

func TestAConditionalFilterSparesANewerOne(t *testing.T) {
	withSaver(t, func(s saver) {
		const group = "/api/v1/consumer-groups/f"
		const read, replace = group + "/queues/q/filter", group + "/subscription"
		s.ok("GET", "/api/v1/pop/queue/q?consumerGroup=f&subscriptionMode=all&where=data%3D1", "")
		seen := s.seen("GET", read, "")
		s.do(200, "POST", replace, `{"queue":"q","where":"data = 2"}`, seen)
		s.do(412, "POST", replace, `{"queue":"q","where":"data = 3"}`, seen, "has changed")
		s.ok("GET", read, "", `{"where":"data = 2"}`)
		s.ok("GET", savedGroup+"/filter", "", `{}`)
	})
}

func TestOneOfManyConfiguresWithTheSameTagWins(t *testing.T) {
	h := served(t)
	h.ask(200, "POST", "/api/v1/configure", `{"queue":"q"}`)
	tag := h.do("POST", "/api/v1/configure", `{"queue":"q","dryRun":true}`).header.Get("ETag")
	var writers sync.WaitGroup
	var won atomic.Int32
	for i := range 16 {
		writers.Go(func() {
			body := fmt.Sprintf(`{"queue":"q","options":{"retryLimit":%d}}`, 100+i)
			if h.do("POST", "/api/v1/configure", body, "If-Match", tag).status == 200 {
				won.Add(1)
			}
		})
	}
	writers.Wait()
	if won.Load() != 1 {
		t.Errorf("%d writers have won", won.Load())
	}
}
