package process

import (
	"path/filepath"
	"testing"

	"queend/bench/internal/benchtest"
)

func TestAClusterThatCannotSpawnAMemberStopsTheOthers(t *testing.T) {
	dir := t.TempDir()
	first, err := NewBroker(benchtest.Binary, dir)
	if err != nil {
		t.Fatal(err)
	}
	defer first.Kill()
	absent := &Process{Dir: dir, Args: func(string) (string, []string, []string) { return filepath.Join(dir, "absent"), nil, nil }}
	if err := NewCluster(dir, []*Process{first, absent}, nil).Start(t.Context()); err == nil || first.running() {
		t.Errorf("the start ended with %v, and the first member is running: %t", err, first.running())
	}
}
