//go:build linux

package cluster

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"gotest.tools/v3/assert"

	"queend/test/fusedisk"
	"queend/test/harness"
)

// soleMember are the settings that let a converted node serve alone.
var soleMember = []string{"QUEEN_RAFT_TOKEN=" + strings.Repeat("0123456789abcdef", 4), "QUEEN_RAFT_ALLOW_FEWER_VOTERS=true"}

// The steps are those of "cluster init" and of the first start, which deletes the single node's
// files, votes and takes the lead.
func TestAPowerCutAfterAnyStepOfInitLosesNothing(t *testing.T) {
	if !isolated(t) {
		return
	}
	program, mount, l := build(t), fusedisk.NewMount(t, fusedisk.ChangesOnly), &ledger{}
	b := harness.ForTest(t, tight...)
	b.Program = program
	disk := fusedisk.New(fillSingleNode(t, b, mount, l))
	b.Data = filepath.Join(mount.Put(disk), "data")
	address := "127.0.0.1:" + harness.Port(t)
	assert.NilError(t, b.Run("cluster", "init", "-advertise", address))
	initSteps := disk.Steps()
	b.Env = soleMember
	assert.NilError(t, b.Start())
	b.Kill()

	var checks sync.WaitGroup
	slots, seen := make(chan struct{}, 12), map[uint64]bool{}
	state, checked, different := fusedisk.NewState(disk.Base, disk.Trace()), 0, 0
	for state.At < len(state.Ops) && !t.Failed() {
		if state.Step(); state.At == initSteps {
			different += len(seen)
			clear(seen) // from here on more is required of an image
		}
		for i := range fusedisk.Variants {
			variant := &fusedisk.Variants[i]
			image := state.Image(variant, uint64(i))
			known := seen[image.Sum()]
			if seen[image.Sum()] = true; known || testing.Short() && len(seen)%40 != 0 {
				continue
			}
			name := fmt.Sprintf("step %d, %s, %s", state.At, state.Ops[state.At-1].Where(), variant.Name)
			cut := initCut{program, image, address, state.At >= initSteps, checked%2 == 0}
			checked++
			slots <- struct{}{}
			checks.Go(func() {
				defer func() { <-slots }()
				t.Run(name, func(t *testing.T) { cut.check(t, l) })
			})
		}
	}
	checks.Wait()
	fmt.Printf("%d steps of init and %d of the first start: %d of %d different images checked\n", initSteps, len(state.Ops)-initSteps, checked, different+len(seen))
}

// fillSingleNode returns the disk of a killed single node with segments, checkpoints and a log.
func fillSingleNode(t *testing.T, b *harness.Broker, mount *fusedisk.Mount, l *ledger) *fusedisk.Image {
	disk := fusedisk.New(fusedisk.EmptyDir())
	b.Data = filepath.Join(mount.Put(disk), "data")
	for _, end := range []func(){b.Stop, b.Kill} {
		assert.NilError(t, b.Start())
		for range 20 {
			assert.NilError(t, l.push(t.Context(), b.URL, l.newMessage()))
		}
		end()
	}
	return disk.Now()
}

// initCut is a disk after a power cut during a conversion.
type initCut struct {
	program   string
	image     *fusedisk.Image
	address   string
	converted bool // init had returned
	goBack    bool // the operator first tries the directory as a single node
}

// check requires that the directory is a whole single node or a whole member, and that init can be repeated.
func (c initCut) check(t *testing.T, l *ledger) {
	b := harness.New(t.TempDir())
	defer func() { assert.Check(t, b.Close()) }()
	b.Program = c.program
	assert.NilError(t, c.image.WriteTo(b.Dir))
	format, err := os.ReadFile(filepath.Join(b.Data, "FORMAT"))
	assert.NilError(t, err)
	isMember := strings.HasSuffix(strings.TrimSpace(string(format)), " 3")
	assert.Assert(t, isMember || !c.converted, "init had returned, but FORMAT is %q", format)
	if !isMember && c.goBack {
		assert.NilError(t, b.Start())
		assert.NilError(t, l.audit(t.Context(), b.URL))
		b.Stop()
	}
	// Each image has the same address, so they run in namespaces of their own.
	network, err := newNetwork(1)
	assert.NilError(t, err)
	defer func() { assert.Check(t, network.close()) }()
	b.Host, b.Launcher, b.Env = network.address(0), network.enter(0), soleMember
	if !c.converted {
		assert.NilError(t, b.Run("cluster", "init", "-advertise", c.address))
	}
	assert.NilError(t, b.Start())
	assert.NilError(t, l.audit(t.Context(), b.URL))
}
