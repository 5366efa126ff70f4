package peers

import (
	"os"
	"os/exec"
	"reflect"
	"testing"

	"queend/bench/internal/benchtest"
	"queend/bench/internal/client"
	"queend/bench/internal/load"
)

func TestMain(m *testing.M) { os.Exit(benchtest.Run(m)) }

func TestAQueueForJobsHasTheOptionsOfTheCommand(t *testing.T) {
	ctx := t.Context()
	b, err := (&Factory{Binary: benchtest.Binary}).Start(ctx, "queend", t.TempDir(), load.Shape{Jobs: true})
	if err != nil {
		t.Fatal(err)
	}
	defer b.End()
	addr, err := b.Server().Target.Wait(ctx)
	if err != nil {
		t.Fatal(err)
	}
	configure := exec.CommandContext(ctx, benchtest.Binary, "queue", "configure", "other", "-create", "-jobs", "-url", "http://"+addr)
	if out, err := configure.CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	c := client.Caller{Target: b.Server().Target}
	defer c.Close()
	optionsOf := func(queue string) map[string]any {
		var answer struct{ Options map[string]any }
		if err := c.Ask(ctx, "GET", "/api/v1/resources/queues/"+queue, nil, 200, &answer); err != nil {
			t.Fatal(err)
		}
		return answer.Options
	}
	if got, want := optionsOf(Queue), optionsOf("other"); len(want) == 0 || !reflect.DeepEqual(got, want) {
		t.Errorf("the benchmark has the options\n%v\nand the command sets\n%v", got, want)
	}
}
