package httpx

import (
	"os"
	"strings"
	"testing"
)

func load(t testing.TB) map[string]*Vocabulary {
	t.Helper()
	document, err := os.ReadFile("../../openapi.json")
	if err != nil {
		t.Fatal(err)
	}
	all, err := LoadVocabulary(document)
	if err != nil {
		t.Fatal(err)
	}
	return all
}

func TestEverySynonymStandsForANameOfSomeRoute(t *testing.T) {
	stems := map[string]bool{}
	for _, v := range load(t) {
		for _, p := range v.places {
			for _, w := range p.words {
				stems[w.stem] = true
			}
		}
	}
	for stem := range synonyms {
		if !stems[stem] {
			t.Errorf("no route has %s", stem)
		}
	}
}

// Decoders call a place by its member alone.
func TestThePlacesOfARouteHaveDifferentNames(t *testing.T) {
	for route, v := range load(t) {
		for _, p := range v.places {
			if v.find(p.name) != p {
				t.Errorf("%s has two places called %q", route, p.name)
			}
		}
	}
}

func FuzzWarningsArePrintable(f *testing.F) {
	f.Add("delay\r\nMs", "items", false)
	f.Add("transacti\xffnId", queryPlace, true)
	v := load(f)["POST /api/v1/transaction"]
	f.Fuzz(func(t *testing.T, name, place string, refused bool) {
		w, ok := v.Explain(Ignored{name, place}, refused)
		if ok && strings.ContainsFunc(w.Text+w.Meant, func(c rune) bool { return c < ' ' || c > '~' }) {
			t.Fatalf("%q gives %+q", name, w)
		}
	})
}

func BenchmarkLoad(b *testing.B) {
	for b.Loop() {
		load(b)
	}
}

func TestEveryOptionalNameIsRecognizedWithAQualifier(t *testing.T) {
	for route, v := range load(t) {
		for _, p := range v.places {
			for _, w := range p.words {
				_, ok := v.Explain(Ignored{w.stem + "Value", p.name}, false)
				if !ok && !w.required && len(w.stem) > 2 {
					t.Errorf("%s: %s", route, w.name)
				}
			}
		}
	}
}

func TestEveryHabitIsRecognizedOnItsRoutes(t *testing.T) {
	all := load(t)
	for _, h := range habits {
		for _, route := range h.routes {
			for name := range strings.FieldsSeq(h.names) {
				if _, ok := all[route].Explain(Ignored{name, queryPlace}, false); !ok {
					t.Errorf("%s: %s", route, name)
				}
			}
		}
	}
}
