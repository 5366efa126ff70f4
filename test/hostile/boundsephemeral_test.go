package hostile

import (
	"encoding/json"
	"fmt"
)

func (s *loadedBroker) ephemeralCases() []boundsCase {
	const api = "/api/v1/ephemeral/"
	n := min(s.batch, 10_000)
	push := listOf(`{"queue":"ring","messages":`, n, func(int) string { return `{"payload":` + textOf(1500) + `}` }, "}")
	pop := fmt.Sprintf("%spop?queue=ring&batch=%d", api, n)
	remove := func() { s.must(200, "DELETE", api+"queue/ring", "") }
	full := func(route, form string, request func() boundsRequest) boundsCase {
		return boundsCase{route: route, form: form, after: remove, prepare: func() boundsRequest {
			s.must(201, "POST", api+"push", string(push))
			return request()
		}}
	}
	on := func(route, form, target, body, want string, count int) boundsCase {
		return full(route, form, fixed(route, form, target, body, want, count).prepare)
	}
	most := s.items / 10 * 8 // tiny messages that fit into the default memory
	long := func(route, form string, request func() boundsRequest) boundsCase {
		return boundsCase{route: route, form: form, after: remove, prepare: func() boundsRequest {
			s.post(api+"push", `{"queue":"ring","messages":`, most, n, func(int) string { return `{"payload":1}` })
			return request()
		}}
	}
	return []boundsCase{
		long("POST "+api+"push", "that displaces 800,000 messages", func() boundsRequest {
			s.must(201, "POST", api+"configure", `{"queue":"ring","options":{"policy":"dropOldest","maxLength":1}}`)
			return boundsRequest{api + "push", []byte(`{"queue":"ring","messages":[{"payload":1}]}`), `"pushed":1`, 1}
		}),
		long("GET "+api+"queues/{queue}/depth", "800,000 messages", func() boundsRequest {
			s.must(200, "GET", api+"pop?queue=ring&group=g", "")
			return boundsRequest{api + "queues/ring/depth", nil, fmt.Sprintf(`"pending":%d,`, most), 3}
		}),
		full("POST "+api+"push", "that displaces a full queue", func() boundsRequest {
			s.must(201, "POST", api+"configure", fmt.Sprintf(`{"queue":"ring","options":{"policy":"dropOldest","maxLength":%d}}`, n))
			return boundsRequest{api + "push", push, fmt.Sprintf(`"pushed":%d`, n), 1}
		}),
		full("GET "+api+"pop", "a full queue", func() boundsRequest { return boundsRequest{pop, nil, `"attempts":1`, n} }),
		full("POST "+api+"ack", "most acks", func() boundsRequest {
			var popped struct{ Messages []struct{ ID string } }
			if err := json.Unmarshal(s.must(200, "GET", pop, "").body, &popped); err != nil {
				s.t.Fatal(err)
			}
			acks := listOf(`{"queue":"ring","acks":`, n, func(i int) string { return `{"id":"` + popped.Messages[i].ID + `"}` }, "}")
			return boundsRequest{api + "ack", acks, `"acked"`, n}
		}),
		full("GET "+api+"queues/{queue}/depth", "a full queue with many groups", func() boundsRequest {
			const groups = 100
			for i := range groups {
				s.must(200, "GET", fmt.Sprintf("%spop?queue=ring&group=g%d", api, i), "")
			}
			return boundsRequest{api + "queues/ring/depth", nil, `"skipped":0`, groups}
		}),
		on("GET "+api+"queues", "", "", "", fmt.Sprintf(`"depth":%d`, n), 1),
		on("POST "+api+"configure", "", "", `{"queue":"ring"}`, `"declared":true`, 1),
		on("POST "+api+"reset", "a full queue", "", `{"queue":"ring"}`, fmt.Sprintf(`"dropped":%d`, n), 1),
		on("DELETE "+api+"queue/{queue}", "a full queue", "ring", "", `"deleted":true`, 1),
		fixed("GET /api/v1/system/ephemeral", "", "", "", `"ephemeralEnabled":true`, 1),
		fixed("POST /api/v1/system/ephemeral", "", "", `{"enabled":true}`, `"ephemeralEnabled":true`, 1),
	}
}
