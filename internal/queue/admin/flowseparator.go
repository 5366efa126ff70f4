package admin

import (
	"fmt"
	"strconv"
	"strings"

	"queend/internal/engine"
	"queend/internal/state"
)

// maxNamedKeys is how many keys the refusal of a separator names.
const maxNamedKeys = 10

// checkSeparator refuses a policy under whose separator an override or a pause would stop applying (FL12). f may
// be nil. The caller holds the lock.
func (svc *Service) checkSeparator(f *state.Flow, next *state.FlowPolicy) error {
	if f == nil || f.Policy.KeySeparator == next.KeySeparator {
		return nil
	}
	svc.engine.CatchUp()
	var names []string
	now := svc.engine.Now()
	for _, key := range f.KeysFrom("", state.MaxFlowKeys) {
		k := f.Key(key)
		isSet := k.Override != (state.KeyLimits{}) || k.PausedUntil > now
		if !isSet || state.KeyOutlasts(key, f.Policy.KeySeparator, next.KeySeparator) {
			continue
		}
		if len(names) == maxNamedKeys {
			names = append(names, "and more")
			break
		}
		names = append(names, strconv.Quote(key))
	}
	if len(names) == 0 {
		return nil
	}
	return engine.Refuse(engine.CodeConflict, fmt.Sprintf(
		"with this keySeparator, the overrides or pauses of these keys would stop applying: %s; "+
			"remove or resume them first", strings.Join(names, ", ")))
}
