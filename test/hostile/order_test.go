package hostile

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

// kill -9 leaves the page cache intact, so only the order of the system calls can show that a
// response waits for the disk.

// call is one system call of the broker. begun and ended are its positions in the trace.
type call struct {
	name         string
	text         string // as strace prints it, with paths
	begun, ended int
	failed       bool
}

// traced starts a broker under strace, which records its file and socket calls. The returned
// function reads them after the broker has exited.
func traced(t *testing.T, env ...string) (*node, func() []call) {
	t.Helper()
	n := newNode(t, env...)
	out := filepath.Join(n.Dir, "trace")
	n.Tracer = []string{needStrace(t), "-f", "-y", "-qq", "-s", "2000", "-o", out, "-e",
		"trace=openat,mkdirat,rename,renameat,renameat2,write,pwrite64,writev,pwritev,sendto,fsync,fdatasync,sync_file_range"}
	n.boot()
	return n, func() []call {
		t.Helper()
		n.Stop()
		text, err := os.ReadFile(out)
		if err != nil {
			t.Fatal(err)
		}
		return calls(string(text))
	}
}

var (
	whole   = regexp.MustCompile(`^(\d+) +(\w+)\((.*) = (-?\d+)`)
	parted  = regexp.MustCompile(`^(\d+) +(\w+)\((.*) <unfinished \.\.\.>$`)
	resumed = regexp.MustCompile(`^(\d+) +<\.\.\. (\w+) resumed>.* = (-?\d+)`)
)

func calls(trace string) []call {
	var all []call
	open := map[string]int{} // by thread
	for at, line := range strings.Split(trace, "\n") {
		if m := resumed.FindStringSubmatch(line); m != nil {
			if i, ok := open[m[1]]; ok {
				all[i].ended, all[i].failed = at, strings.HasPrefix(m[3], "-")
				delete(open, m[1])
			}
		} else if m := parted.FindStringSubmatch(line); m != nil {
			open[m[1]] = len(all)
			all = append(all, call{name: m[2], text: m[3], begun: at, ended: len(trace)})
		} else if m := whole.FindStringSubmatch(line); m != nil {
			all = append(all, call{name: m[2], text: m[3], begun: at, ended: at, failed: strings.HasPrefix(m[4], "-")})
		}
	}
	return all
}

func (c *call) syncs() bool { return (c.name == "fsync" || c.name == "fdatasync") && !c.failed }

// answers returns the calls that start a response with the status.
func answers(all []call, status int) []call {
	var out []call
	for _, c := range all {
		if strings.Contains(c.text, fmt.Sprintf(`, "HTTP/1.1 %d `, status)) {
			out = append(out, c)
		}
	}
	return out
}

// F1: responses were sent before the sync, so a power cut lost acknowledged data.
func TestAnAnswerLeavesAfterTheSyncOfItsRecord(t *testing.T) {
	t.Parallel()
	n, read := traced(t)
	wal := filepath.Join(n.Data, "wal")
	n.must(201, "POST", "/api/v1/push", `{"items":[`+item("q", "p", "needle-push", "1")+`,`+item("q", "p", "second", "1")+`]}`)
	p := n.pop("q", "batch=2")
	acked := func(i int) string {
		return fmt.Sprintf(`{"transactionId":%s,"partitionId":%s,"leaseId":%s}`, quote(p.Messages[i].Txn), quote(p.Messages[i].PartitionID), quote(p.LeaseID))
	}
	steps := []struct{ method, path, body string }{
		{"POST", "/api/v1/lease/" + p.LeaseID + "/extend", `{"seconds":500}`},
		{"POST", "/api/v1/ack", acked(0)},
		{"POST", "/api/v1/ack", strings.Replace(acked(1), "{", `{"status":"dlq",`, 1)},
		{"POST", "/api/v1/dlq/replay", `{"queue":"q"}`},
		{"POST", "/api/v1/configure", `{"queue":"q","options":{"leaseTime":77}}`},
		{"POST", "/api/v1/consumer-groups/__QUEUE_MODE__/queues/q/seek", `{"timestamp":"2001-01-01T00:00:00Z"}`},
		{"POST", "/api/v1/transaction", `{"operations":[{"type":"push","queue":"q","payload":1}]}`},
		{"GET", "/api/v1/pop/queue/q?batch=1", ""},
		{"DELETE", "/api/v1/resources/queues/q", ""},
	}
	for _, s := range steps {
		// A unique number identifies each response.
		if a := n.do(s.method, s.path, s.body); a.status != 200 {
			t.Fatalf("%s %s: %d %s", s.method, s.path, a.status, a.body)
		}
	}
	all := read()
	in := func(c *call, dir string) bool { return strings.Contains(c.text, "<"+dir) }
	durable := func(from, to int) bool {
		written := -1
		for i := range all {
			c := &all[i]
			switch {
			case c.begun < from || c.begun >= to:
			case strings.Contains(c.name, "write") && in(c, wal):
				written = c.ended
			case c.syncs() && in(c, wal) && written >= 0 && c.begun >= written && c.ended < to:
				return true
			}
		}
		return false
	}
	created := answers(all, 201)
	if len(created) != 1 {
		t.Fatalf("%d answers 201 in the trace", len(created))
	}
	record := -1
	for i := range all {
		if c := &all[i]; in(c, wal) && strings.Contains(c.text, "needle-push") {
			record = c.begun
			break // its block is written again with the records that follow
		}
	}
	if record < 0 || !durable(record, created[0].begun) {
		t.Errorf("no sync of the log between the record (%d) and its 201 (%d)", record, created[0].begun)
	}
	ok := answers(all, 200)
	ok = ok[len(ok)-len(steps):]
	from := ok[0].begun
	for i := 1; i < len(steps); i++ {
		if !durable(from, ok[i].begun) {
			t.Errorf("%s %s was answered before the log was synced", steps[i].method, steps[i].path)
		}
		from = ok[i].begun
	}
}

// restsOn returns the positions of the first response after a write to path or below it, and of
// the first sync of its directory; -1 means none.
func restsOn(after []call, path string) (answered, synced int) {
	answered, synced = -1, -1
	written := false
	for i := range after {
		c := &after[i]
		switch {
		case c.syncs() && strings.Contains(c.text, "<"+filepath.Dir(path)+">") && synced < 0:
			synced = c.ended
		case strings.Contains(c.name, "write") && strings.Contains(c.text, "<"+path):
			written = true
		case written && answered < 0 && strings.Contains(c.text, `, "HTTP/1.1 20`):
			answered = c.begun
		}
	}
	return answered, synced
}

// F6: a file was synced, its name in the directory was not.
func TestANewFileIsInItsDirectoryBeforeAnAnswerRestsOnIt(t *testing.T) {
	t.Parallel()
	n, read := traced(t, "QUEEN_TAIL_MB=1", "QUEEN_CHECKPOINT_MB=1", "QUEEN_CHECKPOINT_S=1")
	payload := `"` + strings.Repeat("x", 3*mebi) + `"`
	for i := range 8 {
		n.must(201, "POST", "/api/v1/push", `{"items":[`+item("q", "p", fmt.Sprint(i), payload)+`]}`)
	}
	until(t, "segments and checkpoints were written", func() bool {
		segments, _ := filepath.Glob(filepath.Join(n.Data, "segments", "*.seg")) //nolint:errcheck // the pattern is valid
		checkpoints, _ := os.ReadDir(filepath.Join(n.Data, "checkpoints"))       //nolint:errcheck // polled until the directory has entries
		return len(segments) > 0 && len(checkpoints) > 0
	})
	n.must(201, "POST", "/api/v1/push", `{"items":[`+item("q", "p", "last", "1")+`]}`)
	all := read()
	created := answers(all, 201)
	if len(created) != 9 {
		t.Fatalf("%d answers 201 in the trace", len(created))
	}
	wal := filepath.Join(n.Data, "wal")
	opened := regexp.MustCompile(`"(` + regexp.QuoteMeta(wal) + `/[^"]+)", [^)]*O_CREAT`)
	renamed := regexp.MustCompile(`"([^"]+)"[^"]*$`)
	files, renamings := 0, 0
	for i := range all {
		c := &all[i]
		var m []string
		switch {
		case c.failed:
		case c.name == "openat":
			if m = opened.FindStringSubmatch(c.text); m != nil {
				files++
			}
		case strings.HasPrefix(c.name, "rename"):
			m = renamed.FindStringSubmatch(c.text)
			renamings++
		}
		// A temporary file counts from its rename on, and the names of spare files do not
		// matter after a restart.
		if m == nil || strings.Contains(m[1], ".tmp") || filepath.Base(filepath.Dir(m[1])) == "spare" {
			continue
		}
		switch answered, synced := restsOn(all[i+1:], m[1]); {
		case synced < 0 && (answered >= 0 || !strings.HasPrefix(m[1], wal)):
			t.Errorf("nobody synced the directory of %s", m[1])
		case answered >= 0 && synced > answered:
			t.Errorf("%s: an answer left at %d, its directory was synced at %d", m[1], answered, synced)
		}
	}
	t.Logf("%d files of the log, %d renamings", files, renamings)
	if files == 0 || renamings == 0 {
		t.Error("the trace shows no new file")
	}
}
