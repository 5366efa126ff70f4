package kvapi

import (
	"context"
	"errors"

	"queend/api/internal/httpx"
	"queend/internal/state"
)

type switchesPage struct {
	KV         bool `json:"kvEnabled"`
	Scheduling bool `json:"timersScheduleEnabled"`
	Firing     bool `json:"timersFireEnabled"`
}

var _ = Routes.Add("GET /api/v1/system/kv-timers", httpx.AdminOnly, httpx.BrokerWide,
	httpx.Answer("switches", getSwitches))

func getSwitches(ctx context.Context, r *httpx.Request) (*switchesPage, error) {
	return changeSwitches(ctx, r, &switchesBody{})
}

// switchesBody has nil for a switch that stays as it is.
type switchesBody struct {
	KV         *bool `json:"kv,omitempty"`
	Scheduling *bool `json:"timersSchedule,omitempty"`
	Firing     *bool `json:"timersFire,omitempty"`
}

var _ = Routes.Add("POST /api/v1/system/kv-timers", httpx.AdminOnly, httpx.BrokerWide,
	httpx.AnswerBody("switches", setSwitches),
	httpx.Audit{Action: "maintenance.switches", Details: "kvEnabled timersScheduleEnabled timersFireEnabled"})

func setSwitches(ctx context.Context, r *httpx.Request, body *switchesBody) (*switchesPage, error) {
	if *body == (switchesBody{}) {
		return nil, r.InvalidBody(errors.New("it must have at least one of kv, timersSchedule and timersFire"))
	}
	return changeSwitches(ctx, r, body)
}

func changeSwitches(ctx context.Context, r *httpx.Request, body *switchesBody) (*switchesPage, error) {
	now, err := r.Broker.KV.SetSwitches(ctx, func(s *state.Switches) {
		if body.KV != nil {
			s.NoKV = !*body.KV
		}
		if body.Scheduling != nil {
			s.NoScheduling = !*body.Scheduling
		}
		if body.Firing != nil {
			s.NoFiring = !*body.Firing
		}
	})
	return &switchesPage{!now.NoKV, !now.NoScheduling, !now.NoFiring}, err
}
