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
		var q positionsBody
		if err := (httpx.Place{}).Decode(body, &q, false); err == nil && len(q.Entries) > 65536 {
			t.Fatalf("%d entries", len(q.Entries))
		}
		s, err := httpx.ScanObject(body, httpx.ErrObject)
		if err != nil {
			return
		}
		_ = s.Object(func([]byte) error { //nolint:errcheck // the members before an error have been checked
			v, err := s.Value()
			if err == nil {
				checkRider(t, v)
			}
			return err
		})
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
