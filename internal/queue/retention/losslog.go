package retention

import (
	"slices"

	"queend/internal/engine"
	"queend/internal/state"
)

// lineInterval is the least time between two lines about one queue, group and reason. A queue that
// drops its overflow loses a message with every push.
const lineInterval = state.Minute

// Log writes a line for each loss that has grown since its last line. Unless the call is the final
// one, it keeps to lineInterval.
func (c *LossCounter) Log(final bool) {
	var lines []account
	c.engine.LockedFor(engine.TaskLosses, func() {
		now := c.engine.Now()
		c.settleExpired(now)
		c.settleExpiredJobs(now)
		c.forgetDeleted()
		c.unlogged = slices.DeleteFunc(c.unlogged, func(a *account) bool {
			if now < a.nextLine && !final {
				return false
			}
			lines = append(lines, *a)
			a.unlogged, a.nextLine = 0, now+lineInterval
			return true
		})
	})
	for _, a := range lines {
		fields := []any{"queue", a.Queue, "group", a.Group, "reason", string(a.Reason), "messages", a.unlogged}
		if a.Tenant != state.DefaultTenant {
			fields = append(fields, "tenant", a.Tenant.String())
		}
		c.engine.Config.Log.Warn("messages were removed before they were consumed", fields...)
	}
}
