package cli

import (
	"context"
	"crypto/rand"
	"errors"

	"github.com/urfave/cli/v3"

	"queend/internal/cli/command"
	"queend/internal/cli/exit"
	"queend/internal/cli/remote"
	"queend/internal/config"
	"queend/internal/disk/objstore"
	"queend/internal/transfer"
)

func bucketCommand(c *command.Console) *cli.Command {
	return command.NewParent(c, "bucket", "check or inspect the continuous backup",
		"Works on the continuous backup to the bucket that QUEEN_OBJECT_URL names.\nqueend restore lists and restores what is in it.",
		bucketCheckCommand(c), transfer.BucketDrillCommand(c),
		remote.BucketStatusCommand(c), remote.BucketNewTimelineCommand(c))
}

func bucketCheckCommand(c *command.Console) *cli.Command {
	cmd := command.New(c, "bucket check", "", "test the settings and permissions of the bucket",
		`Creates, reads, lists and deletes one small object in the bucket, with the settings
that a broker would have in this environment. No broker needs to run. Exits with 2
if a setting is invalid, and with 1 if a request fails.`)
	var data string
	cmd.StringFlag(&data, "data", "the data directory `DIR`, as for serve")
	return cmd.Action(0, 0, func() int {
		loaded, err := config.Load(c.Environ, data)
		if err != nil {
			return cmd.UsageError(err)
		}
		bucket := loaded.Broker.Objects
		if bucket.Store == nil {
			return cmd.UsageError(errors.New("QUEEN_OBJECT_URL is not set; give it a URL like s3://bucket/prefix or file:///path"))
		}
		c.Progress().During("waiting for the bucket", func() {
			err = objstore.Probe(context.Background(), bucket.Store, "probe/"+rand.Text())
		})
		if err != nil {
			cmd.Note("QUEEN_OBJECT_URL=%s does not work: %v", bucket.URL, err)
			return exit.Failure
		}
		c.Printf("%s works: objects can be created, read, listed and deleted, and none is created twice\n", command.Escape(bucket.URL))
		return exit.OK
	})
}
