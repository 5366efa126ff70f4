package conformance

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"queend/test/harness"
)

// eager gives each broker a bucket, to which it offloads every message at once, and a cache of one chunk (OS23).
var eager = os.Getenv("QUEEND_OFFLOAD") != ""

// packed makes each broker flush every message and pack its partition at once.
var packed = os.Getenv(harness.PackVariable) != ""

// localOnly skips the rest of a test, which cannot hold for offloaded messages.
func localOnly(t *testing.T, reason string) {
	t.Helper()
	if eager {
		t.Skip("only for local messages: " + reason)
	}
}

// programEdits returns what the suite changes in the program.
func programEdits() []harness.Edit {
	if eager || packed {
		return harness.EagerOffloading()
	}
	return nil
}

// useEditedProgram builds the program with those edits in dir, for all brokers of both runs.
func useEditedProgram(dir string) error {
	if programEdits() == nil || *throughLoop {
		return nil
	}
	program, err := harness.BuildEdited(dir, programEdits())
	return errors.Join(err, os.Setenv(harness.BinaryVariable, program))
}

// offloadIfEager makes a broker that is not started yet offload to a bucket in dir, unless it has a bucket already.
// It also passes packed on.
func (b *broker) offloadIfEager(dir string) error {
	if packed {
		for _, m := range b.members() {
			m.Defaults = append(m.Defaults, harness.PackVariable+"=1")
		}
	}
	if !eager || slices.ContainsFunc(b.Env, func(v string) bool { return strings.HasPrefix(v, "QUEEN_OBJECT_URL=") }) {
		return nil
	}
	bucket := filepath.Join(dir, "bucket")
	for _, m := range b.members() {
		m.Defaults = append(m.Defaults, bucketAt(bucket)...)
		m.Defaults = append(m.Defaults, "QUEEN_OBJECT_CACHE_MB=1", harness.EagerVariable+"=1")
	}
	return os.Mkdir(bucket, 0o700)
}

var objectReads = regexp.MustCompile(`(?m)^queend_offload_cache_misses_total ([1-9].*)$`)

// readObjectsIfEager fails unless the broker has read messages from objects, without which the run would prove nothing.
func (b *broker) readObjectsIfEager() error {
	if !eager {
		return nil
	}
	for _, m := range b.members() {
		page, err := metricsOf(m)
		if err != nil {
			return err
		}
		if reads := objectReads.FindStringSubmatch(page); reads != nil {
			fmt.Println("chunks read from objects:", reads[1])
			return nil
		}
	}
	return errors.New("no message was read from an object")
}
