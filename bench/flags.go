package main

import (
	"cmp"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"time"
)

// usageError is an invalid flag or argument. It makes bench exit with code 2.
type usageError struct{ err error }

func (e *usageError) Error() string { return e.err.Error() }

// common holds the flags shared by all commands that start a broker.
type common struct {
	binary string
	dir    string
	limit  time.Duration
}

// parse adds the common flags to a command's own flags and parses args.
func (c *common) parse(flags *flag.FlagSet, args []string, out io.Writer) error {
	flags.SetOutput(out)
	flags.StringVar(&c.binary, "binary", "bin/queend", "the broker to start")
	flags.StringVar(&c.dir, "dir", os.TempDir(), "where the data directory is made, and removed in the end")
	flags.DurationVar(&c.limit, "limit", cmp.Or(c.limit, 10*time.Minute), "give up after this long")
	err := flags.Parse(args)
	switch {
	case errors.Is(err, flag.ErrHelp):
		return err
	case err != nil:
		return &usageError{err}
	case flags.NArg() > 0:
		return &usageError{fmt.Errorf("unexpected argument %q", flags.Arg(0))}
	}
	return nil
}

// workspace creates a temporary directory for one run; remove deletes it.
func (c *common) workspace() (dir string, remove func(), err error) {
	dir, err = os.MkdirTemp(c.dir, "queend-bench-")
	if err != nil {
		return "", nil, err
	}
	return dir, func() { _ = os.RemoveAll(dir) }, nil
}
