package httpx

import "testing"

func TestLiteralsWinOverParametersAndParametersOverStars(t *testing.T) {
	table := []Route{}
	for _, line := range [][2]string{
		{"GET", "/"}, {"GET", "/api/v1/consumer-groups/:group"}, {"DELETE", "/api/v1/consumer-groups/:group"},
		{"GET", "/api/v1/consumer-groups/lagging"}, {"GET", "/api/v1/traces/:pid/:txn"}, {"GET", "/api/v1/traces/by-name/:name"},
		{"GET", "/api/v1/*"}, {"GET", "/assets/*"}, {"GET", "/api/v1/analytics/*"}, {"GET", "/api/v1/analytics/retention"},
	} {
		table = append(table, Route{Method: line[0], Pattern: line[1], Level: ReadOnly})
	}
	rt := NewRouter(table)
	for _, row := range []struct{ method, path, want string }{
		{"GET", "/", "/"},
		{"GET", "/api/v1/consumer-groups/lagging", "/api/v1/consumer-groups/lagging"},
		{"DELETE", "/api/v1/consumer-groups/lagging", "/api/v1/consumer-groups/:group"},
		{"GET", "/api/v1/consumer-groups/ledger", "/api/v1/consumer-groups/:group"},
		{"GET", "/api/v1/consumer-groups/", "/api/v1/consumer-groups/:group"},
		{"GET", "/api/v1/consumer-groups", "/api/v1/*"},
		{"GET", "/api/v1/consumer-groups/a%2Flagging", "/api/v1/consumer-groups/:group"},
		{"GET", "/api/v1/traces/by-name/x", "/api/v1/traces/by-name/:name"},
		{"GET", "/api/v1/traces/p/x", "/api/v1/traces/:pid/:txn"},
		{"GET", "/api/v1/analytics/retention", "/api/v1/analytics/retention"},
		{"GET", "/api/v1/analytics/x/y", "/api/v1/analytics/*"},
		{"GET", "/assets/a/b/c", "/assets/*"},
		{"GET", "/assets/", "/assets/*"},
		{"GET", "/assets", ""},
		{"POST", "/assets/a", ""},
		{"get", "/", ""},
		{"GET", "/x/////////////////////", ""},
	} {
		segments, err := SplitPath([]byte(row.path), nil)
		if err != nil {
			t.Fatal(err)
		}
		got := ""
		if found := rt.Find(row.method, segments); found != nil {
			got = found.Pattern
		}
		if got != row.want {
			t.Errorf("%s %s: %q, want %q", row.method, row.path, got, row.want)
		}
	}
}

func TestAParameterThatTheRouteLacksPanics(t *testing.T) {
	defer func() {
		if recover() == nil {
			t.Error("no panic")
		}
	}()
	r := Request{Route: &Route{segments: []string{"pop", ":queue"}}, pathValues: [][]byte{nil, nil}}
	r.Param("partition")
}

func BenchmarkFindRoute(b *testing.B) {
	rt := NewRouter([]Route{
		{Method: "POST", Pattern: "/api/v1/push", Level: WriteOnly}, {Method: "GET", Pattern: "/api/v1/pop/queue/:queue", Level: ReadWrite},
		{Method: "GET", Pattern: "/api/v1/pop/queue/:queue/partition/:partition", Level: ReadWrite},
	})
	path := []byte("/api/v1/pop/queue/bills.new/partition/acct-9")
	var segments [8][]byte
	b.ReportAllocs()
	for range b.N {
		split, err := SplitPath(path, segments[:0])
		if err != nil || rt.Find("GET", split) == nil {
			b.Fatal("not found")
		}
	}
}
