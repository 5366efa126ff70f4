package client

import (
	"context"
	"net/http"
)

// Switches says which parts of the key-value store and of timers are enabled.
type Switches struct {
	KV             bool `json:"kvEnabled"` // includes locks
	TimersSchedule bool `json:"timersScheduleEnabled"`
	TimersFire     bool `json:"timersFireEnabled"`
}

// SwitchChange enables or disables the parts whose field is not nil.
type SwitchChange struct {
	KV             *bool `json:"kv,omitempty"`
	TimersSchedule *bool `json:"timersSchedule,omitempty"`
	TimersFire     *bool `json:"timersFire,omitempty"`
}

// SetSwitches makes a change and returns all switches. An empty change only reads them. It
// needs the role admin.
func (c *Client) SetSwitches(ctx context.Context, change SwitchChange) (out Switches, err error) {
	if change == (SwitchChange{}) {
		err = c.Get(ctx, api("system", "kv-timers"), nil, &out)
	} else {
		err = c.exchange(ctx, true, http.MethodPost, api("system", "kv-timers"), change, &out)
	}
	return out, err
}
