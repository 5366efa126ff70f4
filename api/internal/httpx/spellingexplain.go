package httpx

import (
	"fmt"
	"slices"
)

// maxSpelledBytes bounds the names that can be an attempt at a known one.
const maxSpelledBytes = 64

// Ignored is a member or a parameter that has had no effect.
type Ignored struct {
	Name  string
	Place string // Top, Query, or the member that holds its object
}

// Warning explains an ignored name.
type Warning struct {
	Meant string // a name of the route, or of one of the features
	Text  string // printable ASCII
}

// features has, by their folded names, what a client may expect of a route that has nothing like it.
var features = map[string]Warning{
	"dryrun":    {"dryRun", "this route has no dry run"},
	"cron":      {"cron", "only a timer can recur: use POST /api/v1/timers"},
	"where":     {"where", "this route takes no filter expression"},
	"delayms":   {"delayMs", "this route cannot delay a message"},
	"deliverat": {"deliverAt", "this route cannot delay a message"},
}

// Explain returns the warning for an ignored name, unless it resembles nothing that the route has.
// refused says that the request was rejected as invalid, which may be because of that name.
func (v *Vocabulary) Explain(sent Ignored, refused bool) (w Warning, ok bool) {
	here := v.find(sent.Place)
	subject := fmt.Sprintf("member %+q", sent.Name)
	if sent.Place == queryPlace {
		subject = fmt.Sprintf("parameter %+q", sent.Name)
	}
	const verb = "has no effect"
	if here.has(sent.Name) { // if the request was refused, the kind of the operation may be the mistake
		return Warning{sent.Name, subject + " has no effect in this operation" + v.insideHint(here, sent.Name)},
			!refused
	}
	name := newWord(sent.Name)
	m := v.closest(here, name, refused)
	if f, known := features[name.folded]; known && m.likeness == unlike {
		return Warning{f.Meant, fmt.Sprintf("%s %s; %s", subject, verb, f.Text)}, true
	}
	if route := v.longer[sent.Name]; route != "" && sent.Place == queryPlace && m.likeness != sameLetters {
		return Warning{sent.Name, fmt.Sprintf("%s %s here; it belongs in the path: %s", subject, verb, route)}, true
	}
	if m.likeness == unlike && v.durable != nil {
		if w, ok := v.explainEphemeral(subject+" "+verb, name, refused); ok {
			return w, true
		}
	}
	if h, known := v.habits[name.folded]; known && m.likeness == unlike {
		return Warning{h.Meant, fmt.Sprintf("%s %s; %s", subject, verb, h.Text)}, true
	}
	switch {
	case m.likeness == unlike:
		return w, false
	case m.name == sent.Name:
		return Warning{m.name, fmt.Sprintf("%s %s here; it belongs %s", subject, verb, m.place.phrase)}, true
	case m.place == here:
		return Warning{m.name, fmt.Sprintf("unknown %s; did you mean %q?", subject, m.name)}, true
	}
	return Warning{m.name, fmt.Sprintf("unknown %s; did you mean %q %s?", subject, m.name, m.place.phrase)}, true
}

// explainEphemeral completes the warning for a name that resembles nothing in a route of ephemeral queues.
func (v *Vocabulary) explainEphemeral(text string, name word, refused bool) (w Warning, ok bool) {
	if name.folded == v.options.name {
		return Warning{v.options.name, fmt.Sprintf("%s; set the queue's options with %s", text, configureEphemeral)}, true
	}
	if m := v.options.closest(&name, refused); m.likeness != unlike {
		return Warning{m.name, fmt.Sprintf("%s; set the queue's option %q with %s", text, m.name, configureEphemeral)}, true
	}
	m := v.durable.closest(v.durable.find(queryPlace), name, refused) // from the query, closest examines every place
	if m.likeness == unlike {
		return w, false
	}
	return Warning{m.name, fmt.Sprintf("%s; only the route for durable queues has %q", text, m.name)}, true
}

// find returns the place with a name. That of a body which the route does not read has no words.
func (v *Vocabulary) find(name string) *place {
	for _, p := range v.places {
		if p.name == name {
			return p
		}
	}
	return &place{name: name}
}

func (p *place) has(name string) bool {
	return slices.ContainsFunc(p.words, func(w word) bool { return w.name == name })
}

func (p *place) contains(inner *place) bool {
	return inner != nil && (inner == p || p.contains(inner.parent))
}

// insideHint names a place inside here that has the name, if there is one.
func (v *Vocabulary) insideHint(here *place, name string) string {
	for _, p := range v.places {
		if p.parent == here && p.has(name) {
			return "; it has an effect " + p.phrase
		}
	}
	return ""
}

// match is a known name that a client may have meant.
type match struct {
	name     string
	place    *place
	likeness likeness
}

// closest finds the most likely name. It looks at the place of the sent name, at those around and
// inside it, and at the query, but not at unrelated parts of a body, such as another rider.
func (v *Vocabulary) closest(here *place, sent word, refused bool) match {
	best := here.closest(&sent, refused)
	own := best.likeness != unlike
	for _, p := range v.places {
		related := p.name == queryPlace || here.name == queryPlace || p.contains(here) || here.contains(p)
		if p == here || !related {
			continue
		}
		// Only the very same name elsewhere beats a similar one in the right place.
		m := p.closest(&sent, refused)
		if m.likeness < min(best.likeness, qualified) && (!own || m.likeness == sameLetters) {
			best = m
		}
	}
	return best
}

func (p *place) closest(sent *word, refused bool) match {
	best := match{place: p, likeness: unlike}
	for i := range p.words {
		known := &p.words[i]
		l := known.likenessOf(sent)
		// An accepted request has its required members, so a synonym beside them is no attempt at one.
		// Clients that ack with a whole message send id beside transactionId, for example.
		if (l == synonym || l == qualified) && known.required && !refused {
			continue
		}
		if l < best.likeness {
			best.name, best.likeness = known.name, l
		}
	}
	return best
}
