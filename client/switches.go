package client

import "context"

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
func (c *Client) SetSwitches(ctx context.Context, change SwitchChange) (Switches, error) {
	if change == (SwitchChange{}) {
		return get[Switches](ctx, c.WithTenant(""), api("system", "kv-timers"), nil)
	}
	return post[Switches](ctx, c, true, api("system", "kv-timers"), change)
}
