package client

import "context"

// SetSwitches makes a change and returns all switches. An empty change only reads them. It
// needs the role admin.
func (c *Client) SetSwitches(ctx context.Context, change SwitchChange) (Switches, error) {
	if change == (SwitchChange{}) {
		return get[Switches](ctx, c.WithTenant(""), api("system", "kv-timers"), nil)
	}
	return post[Switches](ctx, c, true, api("system", "kv-timers"), change)
}
