package cli

import (
	"fmt"

	"github.com/urfave/cli/v3"

	"queend/internal/base/platform"
	"queend/internal/program/exit"
	"queend/internal/program/server"
)

const serveDescription = `Serves the HTTP API on PORT (6632) and keeps all data in one directory.
SIGTERM and SIGINT stop the broker cleanly; SIGHUP reloads the TLS certificate.
queend help settings lists the environment variables that configure it.`

func serveCommand(c *console) *cli.Command {
	cmd := c.newCommand("serve", "", "run the broker (the default without a command)", serveDescription)
	return cmd.action(0, 0, serveFlags(cmd))
}

// serveFlags adds the broker's flags to cmd and returns the function that runs it.
func serveFlags(cmd *command) (serve func() int) {
	var data, profile string
	cmd.stringFlag(&data, "data", "keep the data in `DIR`; overrides QUEEN_DATA_DIR")
	cmd.stringFlag(&profile, "profile", "write a profile; `MODE` is cpu, mem, mutex, block or trace")
	return func() int {
		if err := platform.CheckBroker(); err != nil {
			fmt.Fprintf(cmd.c.stderr, "queend: %v\n", err)
			return exit.Failure
		}
		cfg, code := server.Load(cmd.c.environ, data, cmd.c.stderr)
		if cfg == nil {
			return code
		}
		stop, err := server.StartProfile(profile, cfg.Broker.Dir)
		if err != nil {
			fmt.Fprintf(cmd.c.stderr, "queend: -profile: %v\n", err)
			return exit.Usage
		}
		defer stop()
		return server.Run(cfg, cmd.c.stderr)
	}
}
