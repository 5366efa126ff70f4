package admin

import (
	"fmt"
	"strings"

	"queend/internal/engine"
	"queend/internal/state"
)

// checkOnFailure refuses a queue for notices that could not take them, or whose own notices would lead back (J13).
func (svc *Service) checkOnFailure(set *state.QueueSet) error {
	name := set.Options.OnFailure
	if name == "" {
		return nil
	}
	if strings.Contains(name, "\x00") || len(name)+timerKeyBytes > state.MaxNameBytes {
		const text = "onFailure must be the name of a queue, with at most %d bytes and without NUL"
		return engine.Refuse(engine.CodeBadRequest, fmt.Sprintf(text, state.MaxNameBytes-timerKeyBytes))
	}
	if err := engine.CheckNames(name, "", ""); err != nil {
		return err
	}
	for next := name; next != set.Name; { // the other queues have no circle
		q := svc.state.Queue(set.Tenant, next)
		if q == nil || q.Options.OnFailure == "" {
			return svc.engine.CheckUpgraded("onFailure")
		}
		next = q.Options.OnFailure
	}
	const text = "onFailure %q leads back to queue %q, so that a notice which fails would never end"
	return engine.Refuse(engine.CodeBadRequest, fmt.Sprintf(text, name, set.Name))
}

// timerKeyBytes is the length of the key of a notice's timer, which is a UUID.
const timerKeyBytes = 36
