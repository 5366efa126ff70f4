package cli

import (
	"cmp"
	"context"

	"github.com/urfave/cli/v3"

	"queend/client"
	"queend/internal/exit"
)

func maintenanceCommand(c *console) *cli.Command {
	r := c.newRemote("maintenance", "", "show or switch the maintenance modes",
		`Shows the two maintenance modes of the whole broker, after switching those that
are named. During push maintenance, pushes are buffered on disk and reach their
queues when it ends. During pop maintenance, no messages are delivered.`)
	var push, pop string
	r.stringFlag(&push, "push", "turn push maintenance `on|off`")
	r.stringFlag(&pop, "pop", "turn pop maintenance `on|off`")
	return r.action(0, 0, func() int {
		if err := cmp.Or(r.notEmpty("push", "pop"), oneOf("push", push, "on", "off"), oneOf("pop", pop, "on", "off")); err != nil {
			return r.usageError(err)
		}
		m, err := read(r, func(ctx context.Context) (client.Maintenance, error) { return r.switchMaintenance(ctx, push, pop) })
		if err != nil {
			return r.failed(err)
		}
		if r.json {
			r.printJSON(map[string]any{"push": m.MaintenanceMode, "pop": m.PopMaintenanceMode, "buffered": m.BufferedMessages})
			return exit.OK
		}
		state := map[bool]styled{true: {yellow, "on"}, false: {green, "off"}}
		t := c.newTable(nil)
		t.row("push maintenance", state[m.MaintenanceMode])
		t.row("pop maintenance", state[m.PopMaintenanceMode])
		t.row("buffered messages", highlight(yellow, m.BufferedMessages))
		t.flush()
		return exit.OK
	})
}

// switchMaintenance sets each mode that is not "", and returns the resulting state.
func (r *remote) switchMaintenance(ctx context.Context, push, pop string) (m client.Maintenance, err error) {
	if push != "" {
		err = r.SetPushMaintenance(ctx, push == "on")
	}
	if pop != "" && err == nil {
		err = r.SetPopMaintenance(ctx, pop == "on")
	}
	if err != nil {
		return m, err
	}
	return r.Maintenance(ctx)
}
