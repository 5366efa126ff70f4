package cli

import (
	"testing"

	"queend/api"
	"queend/internal/cli/exit"
	"queend/internal/engine"
)

func TestBenchIsBoundedAndLeavesNothingBehind(t *testing.T) {
	s := withBacklog(t)
	before := s.snapshot()
	for flags, want := range map[string]float64{
		"-n 205 -batch 10 -partitions 3": 205, "-n 30 -batch 7 -partitions 1 -size 2": 30, "-n 10000000 -duration 1ns -batch 5 -size 3": 5,
	} {
		if got := s.lines(s.do("bench -json " + flags)); len(got) != 2 || got[0]["messages"] != want || got[1]["messages"] != want {
			t.Errorf("%s: %v", flags, got)
		}
	}
	for _, flags := range []string{"-n 0", "-duration 0s", "-connections 257", "-size 1", "-batch 1000 -size 100000"} {
		s.refused(exit.Usage, "bench "+flags)
	}
	s.contains(s.do("maintenance -push on"), "push maintenance   on", "pop maintenance    off")
	s.refused(exit.Failure, "bench", "pushes are paused")
	s.contains(s.do("maintenance -push off -json"), `{"buffered":0,"pop":false,"push":false,"kvEnabled":true,"timersScheduleEnabled":true,"timersFireEnabled":true,"ephemeralEnabled":true}`)
	if after := s.snapshot(); after != before {
		t.Errorf("%s\n%s", before, after)
	}
}

func TestBenchDeletesItsQueueAfterAnError(t *testing.T) {
	s := newTestBrokerWith(t, engine.Config{Now: newClock(), EntryMaxBytes: 1000}, api.Config{})
	s.refused(exit.Failure, "bench -n 100", "push: ")
	s.refused(exit.OK, "queues", "no queues")
}
