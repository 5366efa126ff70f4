package cli

import (
	"strings"
	"testing"

	"queend/internal/cli/exit"
)

func TestManyTimersAreCancelledOnlyWhenThatIsAskedFor(t *testing.T) {
	t.Parallel()
	s := newTestBroker(t)
	s.do("push q 1 2 -delay 1h")
	s.do("timer schedule q bill-1 1 -delay 1h")
	for _, args := range []string{"", "k -all", "k -prefix k", "-all -prefix k", "-prefix="} {
		s.refused(exit.Usage, "timer cancel q -yes "+args)
	}
	s.refused(exit.Usage, "timer cancel q -all", "cancel 3 pending timers", "add -yes")
	s.contains(s.do("timer cancel q -prefix bill -dry-run"), "would cancel 1 pending timer")
	s.contains(s.do("timer cancel q -prefix bill -yes"), "cancelled 1 pending timer")
	s.contains(s.do("timer cancel q -all -yes"), "cancelled 2 pending timers")
	s.contains(s.do("timer cancel q -all -yes"), "cancelled 0")
	if entries := s.lines(s.do("audit -action timer.purge -json")); len(entries) != 2 {
		t.Errorf("want an entry for each request that has cancelled something: %v", entries)
	}
}

func TestPurgeAndDeleteCancelTimersWhetherOrNotTheQueueExists(t *testing.T) {
	t.Parallel()
	for _, command := range []string{"purge", "delete"} {
		s := newTestBroker(t)
		s.refused(exit.Failure, "queue "+command+" q -timers -yes", "does not exist")
		for range 2 {
			s.do("push q 1 2 -delay 1h")
			s.contains(s.do("queue "+command+" q -timers -dry-run"), "2 pending timers")
			s.contains(s.do("queue "+command+" q -timers -yes"), "2 pending timers")
			s.refused(exit.Empty, "timer list")
			s.contains(s.do("audit -json -action queue."+command), `"timersCancelled":2`)
			s.do("push q 0")
		}
	}
}

func TestTimersAreSearchedAndFiredNow(t *testing.T) {
	t.Parallel()
	s := newTestBroker(t)
	s.do("timer schedule q a-1 1 -delay 3h")
	s.do("timer schedule q b-1 1 -delay 2h")
	s.do("timer schedule q b-2 1 -cron @daily -delay 4h")
	s.do("timer schedule r k 1 -delay 1h")
	f := func(args, member, want string) {
		t.Helper()
		var got []string
		for _, row := range s.lines(s.do("timer list -json " + args)) {
			got = append(got, row[member].(string))
		}
		if strings.Join(got, " ") != want {
			t.Errorf("%s: %v, want %s", args, got, want)
		}
	}
	f("q -sort due", "timerKey", "b-1 a-1 b-2")
	f("q -prefix b -contains 2", "timerKey", "b-2")
	f("-sort due", "queue", "r q")
	f("-contains r", "queue", "r")
	s.refused(exit.Usage, "timer list q -sort soon")

	s.refused(exit.Usage, "timer fire q a-1", "add -yes")
	s.contains(s.do("timer fire q a-1 -yes"), "fired")
	s.refused(exit.Failure, "timer fire q a-1 -yes", "not pending")
	s.contains(s.do("timer fire q b-2 -yes"), "due again")
	s.contains(s.do("audit -action timer.fire"), "a-1", "b-2")
	s.do("maintenance -timers-fire disabled")
	s.refused(exit.Failure, "timer fire q b-1 -yes", "switched the firing of timers off")
}

func TestAnEmptyResultDoesNotHideTheTimersOfAQueue(t *testing.T) {
	t.Parallel()
	s := newTestBroker(t)
	s.do("timer schedule b k 1 -delay 1h")
	s.refused(exit.Failure, "queue purge b -yes", "does not exist", "keeps 1 pending timer")
	s.refused(exit.Empty, "timer list b -contains zz", `no matching timers for queue "b"`)
}
