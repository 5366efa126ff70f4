package cli

import (
	"cmp"
	"context"
	"errors"

	"github.com/urfave/cli/v3"

	"queend/client"
	"queend/internal/program/exit"
)

func maintenanceCommand(c *console) *cli.Command {
	r := c.newRemote("maintenance", "", "show or switch the maintenance modes",
		`Shows the two maintenance modes of the whole broker, after switching those that
are named. During push maintenance, pushes are buffered on disk and reach their
queues when it ends. During pop maintenance, no messages are delivered.
queend spool shows the buffered pushes that were set aside.

Three more switches are enabled by default. While one is disabled, the calls of the
key-value store and of locks are refused, or new timers are refused, or timers that
are due wait. The table has them if one is named or disabled, and -json always.`)
	var push, pop string
	r.stringFlag(&push, "push", "turn push maintenance `on|off`")
	r.stringFlag(&pop, "pop", "turn pop maintenance `on|off`")
	var change client.SwitchChange
	r.switchFlag(&change.KV, "kv", "the key-value store and locks")
	r.switchFlag(&change.TimersSchedule, "timers-schedule", "the scheduling of timers")
	r.switchFlag(&change.TimersFire, "timers-fire", "the firing of timers")
	return r.action(0, 0, func() int {
		if err := cmp.Or(r.notEmpty("push", "pop"), oneOf("push", push, "on", "off"), oneOf("pop", pop, "on", "off")); err != nil {
			return r.usageError(err)
		}
		var switches *client.Switches // stays nil for a broker that has none
		if s, err := request(r, r.SetSwitches, change); err == nil {
			switches = &s
		} else if change != (client.SwitchChange{}) || !errors.Is(err, client.ErrNotFound) {
			return r.failed(err)
		}
		m, err := read(r, func(ctx context.Context) (client.Maintenance, error) { return r.switchMaintenance(ctx, push, pop) })
		if err != nil {
			return r.failed(err)
		}
		r.printMaintenance(m, switches, change != client.SwitchChange{})
		return exit.OK
	})
}

// switchFlag adds a flag that sets a switch. Its values are not on and off, because those stop
// and resume the work in the flags -push and -pop.
func (cmd *command) switchFlag(p **bool, name, what string) {
	cmd.eachFlag(name, "set "+what+" to `enabled|disabled`", func(text string) error {
		*p = new(text == "enabled")
		if text != "enabled" && text != "disabled" {
			return errors.New("give enabled or disabled")
		}
		return nil
	})
}

func (r *remote) printMaintenance(m client.Maintenance, switches *client.Switches, changed bool) {
	if r.json {
		r.printJSON(struct {
			Buffered int64 `json:"buffered"`
			Pop      bool  `json:"pop"`
			Push     bool  `json:"push"`
			*client.Switches
		}{m.BufferedMessages, m.PopMaintenanceMode, m.MaintenanceMode, switches})
		return
	}
	state := map[bool]styled{true: {yellow, "on"}, false: {green, "off"}}
	t := r.c.newTable(nil)
	t.row("push maintenance", state[m.MaintenanceMode])
	t.row("pop maintenance", state[m.PopMaintenanceMode])
	t.row("buffered messages", highlight(yellow, m.BufferedMessages))
	if switches != nil && (changed || !switches.KV || !switches.TimersSchedule || !switches.TimersFire) {
		state = map[bool]styled{true: {green, "enabled"}, false: {yellow, "disabled"}}
		t.row("key-value store", state[switches.KV])
		t.row("timer scheduling", state[switches.TimersSchedule])
		t.row("timer firing", state[switches.TimersFire])
	}
	t.flush()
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
