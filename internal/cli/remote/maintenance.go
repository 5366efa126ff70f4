package remote

import (
	"cmp"
	"context"
	"errors"

	"github.com/urfave/cli/v3"

	"queend/client"
	"queend/internal/cli/command"
	"queend/internal/cli/exit"
)

func MaintenanceCommand(c *command.Console) *cli.Command {
	r := New(c, "maintenance", "", "show or switch the maintenance modes",
		`Shows the two maintenance modes of the whole broker, after switching those that
are named. During push maintenance, pushes are buffered on disk and reach their
queues when it ends. During pop maintenance, no messages are delivered.
queend spool shows the buffered pushes that were set aside.

Four more switches are enabled by default. While one is disabled, the calls of the
key-value store and of locks are refused, or new timers are refused, or timers that
are due wait, or ephemeral queues cannot be used. The table has them if one is named
or disabled, and -json always.

A broker that was restored from a bucket holds retention and timers until -release.
Then messages that are too old are removed, and overdue timers fire at once.`)
	var push, pop string
	r.StringFlag(&push, "push", "turn push maintenance `on|off`")
	r.StringFlag(&pop, "pop", "turn pop maintenance `on|off`")
	var change client.SwitchChange
	switchFlag(r.Command, &change.KV, "kv", "the key-value store and locks")
	switchFlag(r.Command, &change.TimersSchedule, "timers-schedule", "the scheduling of timers")
	switchFlag(r.Command, &change.TimersFire, "timers-fire", "the firing of timers")
	var ephemeral *bool
	switchFlag(r.Command, &ephemeral, "ephemeral", "ephemeral queues")
	var release bool
	r.BoolFlag(&release, "release", "end the hold of a restored broker")
	return r.Action(0, 0, func() int {
		if err := cmp.Or(r.NotEmpty("push", "pop"), command.OneOf("push", push, "on", "off"), command.OneOf("pop", pop, "on", "off")); err != nil {
			return r.UsageError(err)
		}
		switches, err := r.switchFeatures(change, ephemeral)
		if err != nil {
			return r.Failed(err)
		}
		if release {
			if released, err := Read(r, r.ReleaseHold); err != nil {
				return r.Failed(err)
			} else if !released {
				r.Note("there was no hold to release")
			}
		}
		m, err := Read(r, func(ctx context.Context) (client.Maintenance, error) { return r.switchMaintenance(ctx, push, pop) })
		if err != nil {
			return r.Failed(err)
		}
		r.printMaintenance(m, switches, change != client.SwitchChange{} || ephemeral != nil, release)
		return exit.OK
	})
}

// switchFlag adds a flag that sets a switch. Its values are not on and off, because those stop
// and resume the work in the flags -push and -pop.
func switchFlag(cmd *command.Command, p **bool, name, what string) {
	cmd.EachFlag(name, "set "+what+" to `enabled|disabled`", func(text string) error {
		*p = new(text == "enabled")
		if text != "enabled" && text != "disabled" {
			return errors.New("give enabled or disabled")
		}
		return nil
	})
}

// features has the switches of the features, which two routes report.
type features struct {
	client.Switches
	Ephemeral bool `json:"ephemeralEnabled"`
}

// switchFeatures sets each switch that is not nil, and returns the resulting state.
func (r *Remote) switchFeatures(change client.SwitchChange, ephemeral *bool) (f features, err error) {
	f.Ephemeral, err = Read(r, func(ctx context.Context) (bool, error) {
		if ephemeral == nil {
			return r.EphemeralEnabled(ctx)
		}
		return *ephemeral, r.SetEphemeralEnabled(ctx, *ephemeral)
	})
	if err == nil {
		f.Switches, err = Request(r, r.SetSwitches, change)
	}
	return f, err
}

func (f features) allEnabled() bool { return f.KV && f.TimersSchedule && f.TimersFire && f.Ephemeral }

func (r *Remote) printMaintenance(m client.Maintenance, switches features, changed, released bool) {
	if r.JSON {
		r.PrintJSON(struct {
			Buffered int64 `json:"buffered"`
			Pop      bool  `json:"pop"`
			Push     bool  `json:"push"`
			Held     bool  `json:"held,omitempty"`
			features
		}{m.BufferedMessages, m.PopMaintenanceMode, m.MaintenanceMode, m.Held, switches})
		return
	}
	state := map[bool]command.Styled{true: command.Yellow.Cell("on"), false: command.Green.Cell("off")}
	t := r.NewTable(nil)
	t.Row("push maintenance", state[m.MaintenanceMode])
	t.Row("pop maintenance", state[m.PopMaintenanceMode])
	t.Row("buffered messages", command.Highlight(command.Yellow, m.BufferedMessages))
	if m.Held || released {
		t.Row("hold after a restore", state[m.Held])
	}
	if changed || !switches.allEnabled() {
		state = map[bool]command.Styled{true: command.Green.Cell("enabled"), false: command.Yellow.Cell("disabled")}
		t.Row("key-value store", state[switches.KV])
		t.Row("timer scheduling", state[switches.TimersSchedule])
		t.Row("timer firing", state[switches.TimersFire])
		t.Row("ephemeral queues", state[switches.Ephemeral])
	}
	t.Flush()
	if m.Held {
		r.suggestRelease()
	}
}

func (r *Remote) suggestRelease() {
	r.Suggest("retention and timers are held after a restore; to release them, run", r.commandLine("maintenance", []string{"-release"}))
}

// switchMaintenance sets each mode that is not "", and returns the resulting state.
func (r *Remote) switchMaintenance(ctx context.Context, push, pop string) (m client.Maintenance, err error) {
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
