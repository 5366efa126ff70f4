package report

import (
	"strings"
	"testing"

	"queend/bench/internal/load"
)

func TestTheHeadlinesAreRoundedAndNeedEveryRow(t *testing.T) {
	d := &Data{Machines: []MachineLine{{Cores: 2}}}
	result := func(entry string, rate, p50 float64) Result {
		found := load.Metrics{"msg_per_s": rate, "e2e_p50_us": p50, "e2e_p99_us": 10 * p50}
		return Result{Entry: entry, Median: found, Rounds: []load.Metrics{found}}
	}
	for i, h := range headlines {
		if i > 0 && headlines[i-1].row == h.row {
			continue
		}
		if _, err := d.Headlines(); err == nil || !strings.HasSuffix(err.Error(), "row "+h.row) {
			t.Errorf("without row %s: %v", h.row, err)
		}
		results := []Result{result("queend", 1_249_000, 704), result(h.other, 996, 18_400)}
		d.Rows = append(d.Rows, RowLine{Name: h.row, Results: results})
	}
	table, err := d.Headlines()
	if err != nil || !strings.Contains(table, "| 1,200,000 msg/s | 1,000 msg/s |") || !strings.Contains(table, "| 0.7 ms | 18 ms |\n| p99 of that time | 7 ms | 180 ms |") {
		t.Errorf("%v:\n%s", err, table)
	}
	d.Machines = append(d.Machines, MachineLine{Versions: map[string]string{"queend": "another"}})
	if _, err := d.Headlines(); err != nil {
		t.Errorf("with another build for other rows: %v", err)
	}
	d.Rows[1].run = 1
	if _, err := d.Headlines(); err == nil {
		t.Error("runs of two builds have headlines")
	}
	for _, other := range []MachineLine{{Cores: 4}, {Cores: 2, CPU: "another"}} {
		d.Machines[1] = other
		if _, err := d.Headlines(); err == nil {
			t.Errorf("runs on two kinds of machine have headlines: %+v", other)
		}
	}
	d.Machines = []MachineLine{{Quick: true}}
	if _, err := d.Headlines(); err == nil {
		t.Error("a quick run has headlines")
	}
}
