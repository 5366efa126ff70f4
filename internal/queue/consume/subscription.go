package consume

import (
	"cmp"
	"fmt"
	"strings"

	"queend/internal/engine"
	"queend/internal/state"
)

// ParseMode returns "new" or "all" for a spelling of a subscription mode, or else "". Queen's SDKs send new-only and
// from_beginning.
func ParseMode(text string) string {
	switch separators.Replace(strings.ToLower(text)) {
	case "new", "newonly":
		return "new"
	case "all", "frombeginning", "beginning", "earliest", "oldest":
		return "all"
	}
	return ""
}

var separators = strings.NewReplacer("-", "", "_", "")

// subscribe parses subscriptionMode and subscriptionFrom (S4). timestamp is that of the
// registration's record, so later pushes have higher ones. The error is a *Refusal.
func (svc *Service) subscribe(r *PopRequest, timestamp int64) (state.Subscription, error) {
	from, sent := strings.TrimSpace(r.From), strings.TrimSpace(r.Mode)
	mode := ParseMode(cmp.Or(sent, svc.engine.Config.DefaultMode))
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
		return state.Subscription{Mode: "timestamp", Seed: svc.state.Clock.Steady(at)}, nil
	case mode == "new":
		return state.Subscription{Mode: "new", Seed: timestamp + 1}, nil
	case sent != "" && mode == "":
		return state.Subscription{}, engine.Refuse(engine.CodeBadRequest, fmt.Sprintf(
			"subscriptionMode %.64q is not known: use new or all", strings.ToLower(sent)))
	}
	return state.Subscription{Mode: "all", Seed: state.BeforeAll}, nil
}
