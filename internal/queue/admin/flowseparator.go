package admin

import (
	"fmt"
	"strconv"
	"strings"

	"queend/internal/engine"
	"queend/internal/queue/delivery"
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
	scheduler, now, budget := delivery.SchedulerOf(f), svc.engine.Now(), keyStep
	for _, key := range f.KeysFrom("", MaxFlowKeys) {
		k := f.Key(key)
		isSet := k.Override != (state.KeyLimits{}) || k.PausedUntil > now
		if !isSet || f.Policy.KeyOf(key) != key { // an earlier version may have left a key that applies to nothing
			continue
		}
		if next.KeyOf(key) == key && !losesPartition(scheduler, next, key, &budget) {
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

// losesPartition reports whether a ready partition of a key would get another key. Once the budget is used up, it
// examines only the first.
func losesPartition(s *delivery.Scheduler, next *state.FlowPolicy, key string, budget *int) bool {
	for p := range s.ReadyOf(key) {
		if s.KeyUnder(next, p) != key {
			return true
		}
		*budget--
		if *budget <= 0 {
			break
		}
	}
	return false
}
