package kvapi

import (
	"context"
	"errors"

	"queend/api/internal/httpx"
	"queend/api/wire"
	"queend/internal/state"
)

var _ = Routes.Add("GET /api/v1/system/kv-timers", httpx.AdminOnly, httpx.BrokerWide,
	httpx.Answer("switches", getSwitches))

func getSwitches(ctx context.Context, r *httpx.Request) (*wire.SwitchesPage, error) {
	return changeSwitches(ctx, r, &wire.SwitchesBody{})
}

var _ = Routes.Add("POST /api/v1/system/kv-timers", httpx.AdminOnly, httpx.BrokerWide,
	httpx.AnswerBody("switches", setSwitches),
	httpx.Audit{Action: "maintenance.switches", Details: "kvEnabled timersScheduleEnabled timersFireEnabled"})

func setSwitches(ctx context.Context, r *httpx.Request, body *wire.SwitchesBody) (*wire.SwitchesPage, error) {
	if *body == (wire.SwitchesBody{}) {
		return nil, r.InvalidBody(errors.New("it must have at least one of kv, timersSchedule and timersFire"))
	}
	return changeSwitches(ctx, r, body)
}

func changeSwitches(ctx context.Context, r *httpx.Request, body *wire.SwitchesBody) (*wire.SwitchesPage, error) {
	now, err := r.Broker.KV.SetSwitches(ctx, func(s *state.Switches) {
		if body.KV != nil {
			s.NoKV = !*body.KV
		}
		if body.TimersSchedule != nil {
			s.NoScheduling = !*body.TimersSchedule
		}
		if body.TimersFire != nil {
			s.NoFiring = !*body.TimersFire
		}
	})
	return &wire.SwitchesPage{KV: !now.NoKV, TimersSchedule: !now.NoScheduling, TimersFire: !now.NoFiring}, err
}
