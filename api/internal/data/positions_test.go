package data

import (
	"errors"
	"testing"

	"queend/api/internal/httpx"
	"queend/api/jsonscan"
)

// FuzzPositionsBody gives a body to the decoder of the read route, and its entries to that of the rider.
func FuzzPositionsBody(f *testing.F) {
	for _, seed := range []string{
		`{"consumerGroup":"g","entries":[{"queue":"q","partition":7},{"queue":"q"}]}`, `{"entries":[{}, null]}`,
		`{"entries":[{"queue":"q","consumerGroup":"g","offset":null},{"queue":"q","offset":1e3,"metadata":"\u0000","subscriptionMode":"all"}]}`,
	} {
		f.Add([]byte(seed))
	}
	f.Fuzz(func(t *testing.T, body []byte) {
		s, err := httpx.ScanObject(body, httpx.ErrObject)
		if err != nil {
			return
		}
		whole, err := s.Value()
		if err != nil {
			return
		}
		var q positionsQuery
		err = httpx.Place{}.ReadMembers(whole, func(key string, v jsonscan.Value) error {
			checkRider(t, v)
			return q.readMember(key, v)
		})
		if err == nil && len(q.entries) > maxPositionEntries {
			t.Fatalf("%d entries", len(q.entries))
		}
	})
}

func checkRider(t *testing.T, list jsonscan.Value) {
	s := list.Scanner()
	positions, err := readPositions(&s, httpx.Place{})
	if err != nil && !errors.As(err, new(rollbackError)) {
		t.Fatalf("valid JSON is no rollback: %v", err)
	}
	for _, p := range positions {
		if p.Forget && p.Offset != 0 {
			t.Fatalf("%+v both forgets and sets", p)
		}
	}
}
