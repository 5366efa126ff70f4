package httpx

import (
	"strings"
	"testing"

	"github.com/valyala/fasthttp"
)

func queryOf(text string) *Query {
	var args fasthttp.Args
	args.Parse(text)
	return &Query{Args: &args}
}

func TestParametersHaveOneType(t *testing.T) {
	ask := map[string]func(q *Query) any{
		"int":  func(q *Query) any { return q.Int("p", 7) },
		"bool": func(q *Query) any { return q.Bool("p", true) },
		"flag": func(q *Query) any { return q.Flag("p", true) },
		"text": func(q *Query) any { return q.Text("p", "absent") },
	}
	for _, row := range []struct {
		kind, text string
		want       any // nil: refused
	}{
		{"int", "p=12", int64(12)}, {"int", "p=-3", int64(-3)}, {"int", "", int64(7)}, {"int", "q=1", int64(7)}, {"int", "p=1&p=x", int64(1)},
		{"int", "p=", nil}, {"int", "p", nil}, {"int", "p=1.0", int64(1)}, {"int", "p=1.5", nil}, {"int", "p=x", nil}, {"int", "p=true", nil}, {"int", "p=99999999999999999999", nil},
		{"bool", "p=true", true}, {"bool", "p=false", false}, {"bool", "", true},
		{"bool", "p=1", nil}, {"bool", "p=yes", nil}, {"bool", "p=TRUE", nil}, {"bool", "p=", nil},
		{"flag", "p=1", true}, {"flag", "p=0", false}, {"flag", "p=yes", true}, {"flag", "p=no", false}, {"flag", "p=false", false}, {"flag", "", true},
		{"flag", "p=2", nil}, {"flag", "p=", nil},
		{"text", "p=a%2Fb+c", "a/b c"}, {"text", "p=", ""}, {"text", "", "absent"}, {"text", "p=%C3%A9", "é"},
		{"text", "p=%ff", nil}, {"text", "p=a%00", nil}, {"text", "p=%0A", nil},
	} {
		q := queryOf(row.text)
		got := ask[row.kind](q)
		switch {
		case row.want == nil:
			if q.Err() == nil || !strings.Contains(q.Err().Error(), "parameter p:") {
				t.Errorf("%s %q: error %v", row.kind, row.text, q.Err())
			}
		case q.Err() != nil || got != row.want:
			t.Errorf("%s %q: %v, %v, want %v", row.kind, row.text, got, q.Err(), row.want)
		}
	}
}

func TestTheFirstBadParameterIsNamed(t *testing.T) {
	q := queryOf("batch=1&wait=maybe&timeout=soon")
	q.Int("batch", 0)
	q.Bool("wait", false)
	q.Int("timeout", 0)
	if err := q.Err(); err == nil || err.Error() != "query parameter wait: not true or false" {
		t.Errorf("%v", err)
	}
}
