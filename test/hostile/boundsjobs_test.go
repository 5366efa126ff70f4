package hostile

import "fmt"

func (s *loadedBroker) jobCases() []boundsCase {
	n := min(s.batch, 1000)
	// onScratch is a case on n jobs, of which prepare may lease some.
	onScratch := func(route, form string, prepare func() boundsRequest) boundsCase {
		return boundsCase{route: route, form: form, after: s.dropScratch, prepare: func() boundsRequest {
			s.fill(n, func(i int) string {
				return fmt.Sprintf(`{"queue":"scratch","transactionId":"%d","payload":1}`, i)
			})
			return prepare()
		}}
	}
	simply := func(route, form, target, body, want string, count int) boundsCase {
		return onScratch(route, form, fixed(route, form, target, body, want, count).prepare)
	}
	ids := listOf(`{"ids":`, n, func(i int) string { return fmt.Sprintf(`"%d"`, i) }, "}")
	outcomes := listOf(`{"queue":"scratch","outcomes":`, n, func(i int) string {
		return fmt.Sprintf(`{"outcome":"cancelled","transactionId":"gone%d","time":"2026-01-01T00:00:00Z"}`, i)
	}, "}")
	const one = "/api/v1/jobs/{queue}/{txn}"
	return []boundsCase{
		simply("GET "+one, "", "scratch 0?payload=true", "", `"waiting"`, 1),
		simply("POST /api/v1/jobs/{queue}", "most ids", "scratch", string(ids), `"waiting"`, n),
		simply("GET /api/v1/jobs/{queue}", "largest page", "scratch?state=waiting&limit=1000", "", `"waiting"`, n),
		fixed("GET /api/v1/jobs/{queue}", "no match, with counts", "wide?group=w0&state=cancelled&counts=true", "",
			`"jobs":[]`, 1),
		{route: "GET /api/v1/jobs/{queue}", form: "statistics", after: s.dropScratch, prepare: s.endNamedJobs},
		refusedWith(404, fixed("POST "+one+"/cancel", "unknown, many groups", "fan ghost", "", "has no job", 1)),
		simply("POST "+one+"/cancel", "", "scratch 0", "", `"groups"`, 1),
		onScratch("POST "+one+"/retry", "dead letter", func() boundsRequest {
			s.must(200, "POST", "/api/v1/ack", s.leaseScratch(1)[0]+`,"status":"dlq"}`)
			return boundsRequest{"/api/v1/jobs/scratch/0/retry", nil, `"waiting"`, 1}
		}),
		onScratch("DELETE "+one, "", func() boundsRequest {
			s.must(200, "POST", "/api/v1/ack", s.leaseScratch(1)[0]+`,"status":"dlq"}`)
			return boundsRequest{"/api/v1/jobs/scratch/0", nil, `"dlqId"`, 1}
		}),
		onScratch("POST "+one+"/progress", "largest", func() boundsRequest {
			var pop struct{ LeaseID string }
			s.get(fmt.Sprint("/api/v1/pop/queue/scratch?batch=", n), &pop)
			body := fmt.Sprintf(`{"leaseId":%q,"progress":%s}`, pop.LeaseID, textOf(4000))
			path := fmt.Sprintf("/api/v1/jobs/scratch/%d/progress", n-1)
			return boundsRequest{path, []byte(body), `"success":true`, 1}
		}),
		onScratch("POST "+one+"/log", "most lines", func() boundsRequest {
			var pop struct{ LeaseID string }
			s.get("/api/v1/pop/queue/scratch", &pop)
			body := listOf(fmt.Sprintf(`{"leaseId":%q,"lines":`, pop.LeaseID), 100_000,
				func(int) string { return `""` }, "}")
			return boundsRequest{"/api/v1/jobs/scratch/0/log", body, `"stored":8160`, 1}
		}),
		fixed("GET /api/v1/jobs", "unknown, in every partition", "?id=ghost", "", `"jobs":[]`, 1),
		fixed("POST /internal/import/restore", "an entry", "", `{"queue":"dead","entry":1}`, `"success"`, 1),
		fixed("POST /internal/export/jobs", "outcomes of dead letters", "", `{"queue":"dead"}`, `"outcomes"`, 1),
		simply("POST /internal/import/jobs", "most outcomes", "", string(outcomes), fmt.Sprintf(`"stored":%d`, n), 1),
	}
}

// endNamedJobs completes jobs that each have a long name of their own, and returns the request for their statistics.
func (s *loadedBroker) endNamedJobs() boundsRequest {
	n := min(20*s.batch, 20_000)
	s.fill(n, func(i int) string {
		return fmt.Sprintf(`{"queue":"scratch","preset":"jobs","headers":{"queen:job":"%-300d"},"payload":1}`, i)
	})
	for left := n; left > 0; {
		left -= max(len(s.pop("scratch", "autoAck=true&batch=1000").Messages), 1)
	}
	return boundsRequest{"/api/v1/jobs/scratch?statistics=true", nil, `"name"`, 50}
}
