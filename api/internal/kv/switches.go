package kv

import (
	"errors"
	"fmt"

	"queend/api/internal/httpx"
	"queend/api/jsonscan"
	"queend/broker"
)

// SwitchesPage is the response of both routes of the switches.
type SwitchesPage struct {
	KV         bool `json:"kvEnabled"`
	Scheduling bool `json:"timersScheduleEnabled"`
	Firing     bool `json:"timersFireEnabled"`
}

var _ = Routes.Add("GET /api/v1/system/kv-timers", httpx.AdminOnly, httpx.BrokerWide, httpx.Plain(getSwitches))

func getSwitches(r *httpx.Request) { setSwitches(r, nil) }

var _ = Routes.Add("POST /api/v1/system/kv-timers", httpx.AdminOnly, httpx.BrokerWide, httpx.Plain(postSwitches),
	httpx.Audit{Action: "maintenance.switches", Details: "kvEnabled timersScheduleEnabled timersFireEnabled"})

func postSwitches(r *httpx.Request) {
	enabled := map[string]bool{}
	err := r.ReadBody(false, func(key string, v jsonscan.Value) (err error) {
		if switchesOf(new(broker.Switches))[key] == nil {
			return httpx.ErrUnknown
		}
		if enabled[key], err = v.Bool(); err != nil {
			return fmt.Errorf("%s is %w", key, err)
		}
		return nil
	})
	if err == nil && len(enabled) == 0 {
		err = errors.New("it must have at least one of kv, timersSchedule and timersFire")
	}
	if err != nil {
		r.BadBody(err)
		return
	}
	setSwitches(r, enabled)
}

// switchesOf returns the switches by their names in a request. True turns a feature off.
func switchesOf(s *broker.Switches) map[string]*bool {
	return map[string]*bool{"kv": &s.NoKV, "timersSchedule": &s.NoScheduling, "timersFire": &s.NoFiring}
}

func setSwitches(r *httpx.Request, enabled map[string]bool) {
	now, err := r.Broker.SetSwitches(r.Server.Statements.For(r), func(s *broker.Switches) {
		for name, on := range enabled {
			*switchesOf(s)[name] = !on
		}
	})
	if err != nil {
		r.Refuse(err, "switches")
		return
	}
	r.Respond(200, SwitchesPage{!now.NoKV, !now.NoScheduling, !now.NoFiring})
}
