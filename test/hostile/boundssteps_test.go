package hostile

import "fmt"

// stepsOf is the path of the job that the cases of steps work on.
const stepsOf = "/api/v1/jobs/scratch/0"

// holdRun pushes that job, and returns the start of a body with its lease.
func (s *loadedBroker) holdRun(payload string) (head string) {
	s.must(200, "POST", "/api/v1/configure", `{"queue":"scratch","options":{"delivery":"parallel"}}`)
	s.must(201, "POST", "/api/v1/push", `{"items":[{"queue":"scratch","transactionId":"0","payload":`+payload+`}]}`)
	var pop struct{ LeaseID string }
	s.get("/api/v1/pop/queue/scratch?leaseSeconds=600", &pop)
	return fmt.Sprintf(`{"leaseId":%q,`, pop.LeaseID)
}

func (s *loadedBroker) stepCases() []boundsCase {
	const one = "/api/v1/jobs/{queue}/{txn}"
	children, events := min(s.items, 10_000), min(s.batch, 9000) // events may fill nine tenths of a journal
	value, payload := textOf(min(s.bytes, 256<<10)-2), textOf(min(s.bytes, mebi)-1000)
	onRun := func(route, form, payload string, prepare func(head string) boundsRequest) boundsCase {
		return boundsCase{route: route, form: form, after: s.dropScratch, prepare: func() boundsRequest {
			return prepare(s.holdRun(payload))
		}}
	}
	mostChildren := func(head string) []byte {
		return listOf(head+`"sequence":1,"kind":"children","name":"all","items":`, children,
			func(int) string { return `{"queue":"scratch","payload":1}` }, "}")
	}
	fillJournal := func(bytes int) { // with events, which a restart must copy
		body := `{"name":"e","value":` + textOf(min(s.bytes, bytes)/events) + "}"
		for range events {
			s.must(200, "POST", stepsOf+"/events", body)
		}
	}
	const largest, onePage = 14 * mebi, mebi / 2
	runs := min(s.batch, 1000)
	imported := listOf(`{"queue":"scratch","runs":`, runs, func(i int) string {
		const at, id = `"2099-01-01T00:00:00Z"`, `"00000000-0000-7000-8000-%012d"`
		return fmt.Sprintf(`{"run":{"id":`+id+`,"partition":"Default","transactionId":"asleep%d","written":1,`+
			`"entries":[{"index":0,"kind":"step","name":"s","at":`+at+`,"value":"1"}],`+
			`"timer":{"key":"wake:%d","deliverAt":`+at+`,"payload":"1","originalId":`+id+`}}}`, i+1, i, i, i+1)
	}, "}")
	return []boundsCase{
		onRun("POST "+one+"/steps", "largest value", "1", func(head string) boundsRequest {
			body := head + `"sequence":1,"kind":"step","name":"large","value":` + value + "}"
			return boundsRequest{stepsOf + "/steps", []byte(body), `"success":true`, 1}
		}),
		onRun("POST "+one+"/steps", "most children", "1", func(head string) boundsRequest {
			return boundsRequest{stepsOf + "/steps", mostChildren(head), `"success":true`, 1}
		}),
		onRun("GET "+one+"/children", "largest page", "1", func(head string) boundsRequest {
			s.must(200, "POST", stepsOf+"/steps", string(mostChildren(head)))
			return boundsRequest{stepsOf + "/children?limit=1000", nil, `"waiting"`, min(children, 1000)}
		}),
		onRun("POST "+one+"/suspend", "largest payload", payload, func(head string) boundsRequest {
			return boundsRequest{stepsOf + "/suspend", []byte(head + `"events":0}`), `"suspended"`, 1}
		}),
		onRun("POST "+one+"/restart", "largest journal", "1", func(head string) boundsRequest {
			fillJournal(largest)
			return boundsRequest{stepsOf + "/restart", []byte(head + `"payload":` + payload + "}"), `"suspended"`, 1}
		}),
		onRun("POST "+one+"/events", "largest value", "1", func(string) boundsRequest {
			return boundsRequest{stepsOf + "/events", []byte(`{"name":"e","value":` + value + "}"), `"number":1`, 1}
		}),
		onRun("GET "+one+"/journal", "most entries", "1", func(string) boundsRequest {
			fillJournal(onePage)
			return boundsRequest{stepsOf + "/journal", nil, `"kind":"event"`, events}
		}),
		onRun("POST /internal/export/runs", "largest journal", "1", func(head string) boundsRequest {
			fillJournal(largest)
			s.must(200, "POST", stepsOf+"/suspend", head+fmt.Sprintf(`"events":%d}`, events))
			return boundsRequest{"/internal/export/runs", []byte(`{"queue":"scratch"}`), `"kind":"event"`, events}
		}),
		onRun("POST /internal/import/runs", "most runs", "1", func(string) boundsRequest {
			return boundsRequest{"/internal/import/runs", imported, fmt.Sprintf(`"stored":%d`, runs), 1}
		}),
	}
}
