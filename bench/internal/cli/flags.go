// Package cli holds the flags and the usage error that the commands of bench share.
package cli

import (
	"cmp"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"time"
)

// UsageError is an invalid flag or argument. It makes bench exit with code 2.
type UsageError struct{ Err error }

func (e *UsageError) Error() string { return e.Err.Error() }

// Common holds the flags shared by all commands that start a broker.
type Common struct {
	Binary string
	Dir    string
	Limit  time.Duration
}

// Parse adds the common flags to a command's own flags and parses args.
func (c *Common) Parse(flags *flag.FlagSet, args []string, out io.Writer) error {
	flags.SetOutput(out)
	flags.StringVar(&c.Binary, "binary", "bin/queend", "the broker to start")
	flags.StringVar(&c.Dir, "dir", os.TempDir(), "where the data directory is made, and removed in the end")
	flags.DurationVar(&c.Limit, "limit", cmp.Or(c.Limit, 10*time.Minute), "give up after this long")
	err := flags.Parse(args)
	switch {
	case errors.Is(err, flag.ErrHelp):
		return err
	case err != nil:
		return &UsageError{err}
	case flags.NArg() > 0:
		return &UsageError{fmt.Errorf("unexpected argument %q", flags.Arg(0))}
	}
	return nil
}

// Workspace creates a temporary directory for one run; remove deletes it.
func (c *Common) Workspace() (dir string, remove func(), err error) {
	dir, err = os.MkdirTemp(c.Dir, "queend-bench-")
	if err != nil {
		return "", nil, err
	}
	return dir, func() { _ = os.RemoveAll(dir) }, nil //nolint:errcheck // a leftover directory does not affect the result
}
