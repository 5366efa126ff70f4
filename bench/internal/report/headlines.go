package report

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"queend/bench/internal/peers"
)

// headline is one line of the README's table: a metric of the first entry of a row, and of another.
type headline struct {
	load, row, other, metric string
	format                   func(float64) string
}

var headlines = []headline{
	{"pushes of one message, 64 connections", "push-1", peers.ValkeyName, "msg_per_s", asRate},
	{"pushes of 100 messages, 8 connections", "push-100", peers.ValkeyName, "msg_per_s", asRate},
	{"the same, each message to another of 10,000 partitions", "dedup-spread", peers.ValkeyName, "msg_per_s", asRate},
	{"pops and acks of 100 messages, 8 consumers", "consume", peers.ValkeyName, "msg_per_s", asRate},
	{"median time from push to consumer at 20,000 msg/s", "both-20k", peers.ValkeyName, "e2e_p50_us", asMilliseconds},
	{"p99 of that time", "both-20k", peers.ValkeyName, "e2e_p99_us", asMilliseconds},
	{"jobs without ids, one Node.js worker with a concurrency of 64; on Valkey with BullMQ",
		"jobs-node", "bullmq", "msg_per_s", asRate},
}

// Headlines returns the README's table. It fails unless all its rows were measured at full size, with one build and on
// one kind of machine.
func (d *Data) Headlines() (string, error) {
	if len(d.Machines) == 0 || slices.ContainsFunc(d.Machines, func(m MachineLine) bool { return m.Quick }) {
		return "", errors.New("the headlines need a run without -quick")
	}
	var b strings.Builder
	var first *MachineLine
	b.WriteString("| Load | queend | Valkey streams, `appendfsync always` |\n| --- | ---: | ---: |\n")
	for _, h := range headlines {
		i := slices.IndexFunc(d.Rows, func(l RowLine) bool { return l.Name == h.row })
		if i < 0 {
			return "", fmt.Errorf("the headlines need row %s", h.row)
		}
		m := &d.Machines[d.Rows[i].run]
		first = cmp.Or(first, m)
		if m.Versions["queend"] != first.Versions["queend"] {
			return "", errors.New("the headlines need runs of one build of queend")
		}
		if m.CPU != first.CPU || m.Cores != first.Cores {
			return "", errors.New("the headlines need runs on one kind of machine")
		}
		ours, err1 := d.Rows[i].value(d.Rows[i].Results[0].Entry, Goal{Metric: h.metric})
		theirs, err2 := d.Rows[i].value(h.other, Goal{Metric: h.metric})
		if err := errors.Join(err1, err2); err != nil {
			return "", fmt.Errorf("row %s: %w", h.row, err)
		}
		fmt.Fprintf(&b, "| %s | %s | %s |\n", h.load, h.format(ours), h.format(theirs))
	}
	return fmt.Sprintf("Measured with %s on %d cores (%s), which also ran the load generator.\n\n%s",
		first.Versions["queend"], first.Cores, first.CPU, &b), nil
}

// asRate rounds to two significant digits, because runs differ by about a tenth.
func asRate(perSecond float64) string {
	text := fmt.Sprintf("%.0f", twoDigits(perSecond))
	for i := len(text) - 3; i > 0; i -= 3 {
		text = text[:i] + "," + text[i:]
	}
	return text + " msg/s"
}

func asMilliseconds(micros float64) string { return fmt.Sprintf("%g ms", twoDigits(micros/1000)) }

func twoDigits(v float64) float64 {
	rounded, _ := strconv.ParseFloat(fmt.Sprintf("%.2g", v), 64) //nolint:errcheck // it was just formatted
	return rounded
}
