package peers

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"

	"queend/bench/internal/load"
)

// driverSystem is a server whose messages are consumed by a driver process. bench/node/driver.mjs describes the
// protocol.
type driverSystem struct {
	load.System
	library  string // "queend", "bullmq" or "celery"
	program  string
	script   string
	env      []string
	promise  string
	versions string

	cmd       *exec.Cmd
	requests  io.Writer
	responses *json.Decoder
	stderr    bytes.Buffer
}

func (d *driverSystem) Promise() string { return d.promise + "; " + d.versions }

func (d *driverSystem) Ordered() bool { return false }

// Open also starts the driver, which is killed when ctx ends.
func (d *driverSystem) Open(ctx context.Context, partitions int) error {
	if err := d.System.Open(ctx, partitions); err != nil {
		return err
	}
	addr, err := d.Server().Target.Wait(ctx)
	if err != nil {
		return err
	}
	cmd := exec.CommandContext(ctx, d.program, d.script, d.library, addr, Queue, loadGroup)
	cmd.Env, cmd.Stderr = append(os.Environ(), d.env...), &d.stderr
	requests, inErr := cmd.StdinPipe()
	responses, outErr := cmd.StdoutPipe()
	if err := errors.Join(inErr, outErr); err != nil {
		return err
	}
	if err := cmd.Start(); err != nil {
		return err
	}
	d.cmd, d.requests, d.responses = cmd, requests, json.NewDecoder(responses)
	return d.explain(d.responses.Decode(&d.versions))
}

func (d *driverSystem) Drain(jobs int64, concurrency int) (drained load.Drained, err error) {
	err = d.ask(map[string]any{"jobs": jobs, "concurrency": concurrency}, &drained)
	return drained, err
}

func (d *driverSystem) ask(request, response any) error {
	if err := json.NewEncoder(d.requests).Encode(request); err != nil {
		return d.explain(err)
	}
	return d.explain(d.responses.Decode(response))
}

// explain ends the driver after an error, and adds what it has printed.
func (d *driverSystem) explain(err error) error {
	if err == nil {
		return nil
	}
	d.Close()
	return fmt.Errorf("%s: %w: %.1000s", d.script, err, d.stderr.String())
}

func (d *driverSystem) Close() {
	if d.cmd != nil {
		_ = d.cmd.Process.Kill() //nolint:errcheck // it may have exited
		_ = d.cmd.Wait()         //nolint:errcheck // it reports the kill
		d.cmd = nil
	}
	d.System.Close()
}

// pushingDriver also stores its jobs through the driver, so it can have only one producer.
type pushingDriver struct{ *driverSystem }

func (d pushingDriver) Producer(context.Context, int) (load.Producer, error) {
	return driverProducer(d), nil
}

type driverProducer struct{ *driverSystem }

func (p driverProducer) Push(items []load.Slot, at int64) error {
	payloads := make([]json.RawMessage, len(items))
	for i, s := range items {
		payloads[i] = load.NewPayload(s, at)
	}
	return p.ask(map[string]any{"add": payloads}, &struct{}{})
}

func (driverProducer) Close() {}
