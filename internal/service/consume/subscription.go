package consume

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"queend/internal/core/engine"
	"queend/internal/core/state"
)

// newModes are the spellings of the mode "new". Any other mode means "all", because SDKs
// send words such as from_beginning for it.
var newModes = []string{"new", "new-only", "new_only", "newonly"}

// misleadingModes ask for new messages in other brokers. Read as "all", they would do the
// opposite of what the client wants.
var misleadingModes = []string{"latest", "last", "next", "now", "end", "tail", "from_now", "from_end"}

// subscribe parses subscriptionMode and subscriptionFrom (S4). timestamp is that of the
// registration's record, so later pushes have higher ones. The error is a *Refusal.
func (svc *Service) subscribe(r *PopRequest, timestamp int64) (state.Subscription, error) {
	from, mode := strings.TrimSpace(r.From), strings.ToLower(strings.TrimSpace(r.Mode))
	switch {
	case r.Group == state.QueueMode:
		return state.Subscription{Mode: "all", Seed: state.BeforeAll}, nil
	case strings.EqualFold(from, "now"):
		return state.Subscription{Mode: "new", Seed: timestamp + 1}, nil
	case from != "":
		at, ok := ParseTime(from)
		if !ok {
			return state.Subscription{}, engine.Refuse(engine.CodeBadRequest, fmt.Sprintf(
				"subscriptionFrom %.64q is neither now nor an ISO-8601 time with a zone, such as 2026-01-31T09:30:00Z", from))
		}
		return state.Subscription{Mode: "timestamp", Seed: svc.State.Clock.Steady(at)}, nil
	case slices.Contains(misleadingModes, strings.ReplaceAll(mode, "-", "_")):
		return state.Subscription{}, engine.Refuse(engine.CodeBadRequest, fmt.Sprintf("subscriptionMode %q is not known: use new or all", mode))
	case slices.Contains(newModes, cmp.Or(mode, strings.ToLower(svc.Config.DefaultMode))):
		return state.Subscription{Mode: "new", Seed: timestamp + 1}, nil
	}
	return state.Subscription{Mode: "all", Seed: state.BeforeAll}, nil
}
