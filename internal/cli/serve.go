package cli

import (
	"errors"
	"fmt"

	"github.com/urfave/cli/v3"

	"queend/internal/cli/command"
	"queend/internal/cli/exit"
	"queend/internal/platform"
	"queend/internal/server"
)

const serveDescription = `Serves the HTTP API on PORT (6632) and keeps all data in one directory.
SIGTERM and SIGINT stop the broker cleanly; SIGHUP reloads the TLS certificate.
queend help settings lists the environment variables that configure it.`

func serveCommand(c *command.Console) *cli.Command {
	cmd := command.New(c, "serve", "", "run the broker (the default without a command)", serveDescription)
	return cmd.Action(0, 0, serveFlags(cmd))
}

// serveFlags adds the broker's flags to cmd and returns the function that runs it.
func serveFlags(cmd *command.Command) (serve func() int) {
	var data, profile string
	cmd.StringFlag(&data, "data", "keep the data in `DIR`; overrides QUEEN_DATA_DIR")
	var temporary bool
	cmd.BoolFlag(&temporary, "temporary", "for tests: keep no data, and let requests advance the clock")
	cmd.StringFlag(&profile, "profile", "write a profile; `MODE` is cpu, mem, mutex, block or trace")
	return func() int {
		if err := platform.CheckBroker(); err != nil {
			fmt.Fprintf(cmd.Stderr, "queend: %v\n", err)
			return exit.Failure
		}
		if temporary && data+profile != "" {
			return cmd.UsageError(errors.New("-temporary excludes -data and -profile"))
		} else if temporary {
			return server.RunTemporary(cmd.Environ, cmd.Stderr)
		}
		cfg, code := server.Load(cmd.Environ, data, cmd.Stderr)
		if cfg == nil {
			return code
		}
		stop, err := server.StartProfile(profile, cfg.Broker.Dir)
		if err != nil {
			fmt.Fprintf(cmd.Stderr, "queend: -profile: %v\n", err)
			return exit.Usage
		}
		defer stop()
		return server.Run(cfg, cmd.Stderr)
	}
}
