//go:build linux

package cluster

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"

	"queend/test/linear"
)

// A history proves too little with fewer responses than these, in the ledger or in a cell.
const leastPushes, leastCalls = 25, 50

// judge checks a healed cluster whose clients have ended.
func (h *history) judge() {
	h.persist(func() error { return h.ledger.audit(h.ctx, h.pick(h.members).URL) })
	h.persist(func() error { return h.fifo.audit(h.ctx, h.pick(h.members).URL) })
	h.persist(func() error { return h.jobs.audit(h.ctx, h.pick(h.members).URL) })
	for _, cell := range h.cells {
		h.persist(func() error { return cell.Finish(&h.pick(h.members).target) })
	}
	h.must(h.AwaitEqualDigests())
	for _, m := range h.members {
		m.kill()
	}
	takeovers := h.readLogs()
	h.counts["leaders that took over"] += len(takeovers) - 1
	for _, cell := range h.cells {
		if err := cell.CheckReplicated(takeovers); errors.Is(err, linear.ErrUndecided) {
			h.undecided = err
		} else {
			h.must(err)
		}
		if answered, _ := cell.Calls(); answered < leastCalls || h.ledger.acked < leastPushes {
			h.meagre = fmt.Errorf("only %d calls of a cell and %d pushes succeeded", answered, h.ledger.acked)
		}
	}
	answered, err := h.keys.Check()
	if h.counts["calls of the key-value store"] += answered; errors.Is(err, linear.ErrUndecided) {
		h.undecided = err
	} else {
		h.must(err)
	}
}

// readLogs returns when leaders began to serve. It fails if a member has panicked, which no fault excuses.
func (h *history) readLogs() (takeovers []time.Time) {
	for _, m := range h.members {
		for line := range strings.Lines(m.Log()) {
			if strings.HasPrefix(line, "panic: ") || strings.HasPrefix(line, "fatal error: ") {
				h.must(fmt.Errorf("%s: %s", m, line))
			}
			if strings.Contains(line, "this member leads and serves requests") {
				var entry struct{ Time time.Time } // by the machine's clock
				h.must(json.Unmarshal([]byte(line), &entry))
				takeovers = append(takeovers, entry.Time)
			}
		}
	}
	if len(takeovers) == 0 {
		h.must(errors.New("no log says that a member leads: update the text that readLogs looks for"))
	}
	return takeovers
}

// keep writes all that is known about a history to a directory.
func (h *history) keep(dir string, verdict error) error {
	const repeat = "make test-full SUITE=cluster-faults RUN=TestFaults HISTORIES=1"
	messages, err := json.Marshal(h.ledger.messages)
	files := map[string]string{
		"verdict.txt": fmt.Sprintf("%s SEED=%d\n\n%v\n", repeat, h.seed, verdict),
		"faults.txt":  strings.Join(h.notes, "\n") + "\n",
		"ledger.json": string(messages),
	}
	for i, cell := range h.cells {
		files[fmt.Sprintf("cell%d.txt", i)] = cell.String()
	}
	err = errors.Join(err, os.MkdirAll(dir, 0o755))
	for _, m := range h.members {
		files[m.String()+".log"] = m.Log()
		err = errors.Join(err, m.disk.Now().WriteTo(filepath.Join(dir, m.String())))
	}
	for name, text := range files {
		err = errors.Join(err, os.WriteFile(filepath.Join(dir, name), []byte(text), 0o644))
	}
	return err
}
