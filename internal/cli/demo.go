package cli

import (
	"context"
	"fmt"
	"log/slog"
	"math"
	"os/signal"
	"syscall"

	"github.com/urfave/cli/v3"

	"queend/internal/cli/command"
	"queend/internal/cli/exit"
	"queend/internal/config"
	"queend/internal/platform"
	"queend/internal/server"
)

func demoCommand(c *command.Console) *cli.Command {
	cmd := command.New(c, "demo", "", "run a throw-away broker with a live order pipeline",
		`Starts a broker on localhost and runs the order pipeline of an imaginary shop on
it, with one stuck partition, a group without a worker, some dead letters, a
large seller whose backlog holds up no other, and long exports to watch or cancel.
Open the address that it prints to see the console. Ctrl-C stops the demo and
removes its data. It ignores the broker's settings in the environment.`)
	port := 6632
	cmd.IntFlag(&port, "port", "listen on port `N`; 0 picks a free one")
	return cmd.Action(0, 0, func() int {
		if err := command.InRange("port", port, 0, math.MaxUint16); err != nil {
			return cmd.UsageError(err)
		}
		if err := runDemo(c, port); err != nil {
			cmd.Note("%v", err)
			return exit.Failure
		}
		return exit.OK
	})
}

func runDemo(c *command.Console, port int) error {
	if err := platform.CheckBroker(); err != nil {
		return err
	}
	ln, err := server.Listen(config.Loopback, port)
	if err != nil {
		return fmt.Errorf("%w; choose another port with -port", err)
	}
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGINT, syscall.SIGTERM, syscall.SIGHUP)
	defer stop()
	fmt.Fprintln(c.Stderr, "Playing the shop's last hour...")
	log := slog.New(slog.NewTextHandler(c.Stderr, &slog.HandlerOptions{Level: slog.LevelWarn}))
	return serveDemo(ctx, ln, log, func(url string) {
		fmt.Fprintf(c.Stdout, "The console is at %s\n", url)
		fmt.Fprintln(c.Stderr, "One partition of orders is stuck: see if you can find out why. Ctrl-C stops the demo and removes its data.")
	})
}
