package cli

import (
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"queend/api"
	"queend/internal/cli/command"
	"queend/internal/cli/exit"
	"queend/internal/engine"
)

// commandsFor returns the commands that why suggests for a cause, and whether it found it.
func (s *testBroker) commandsFor(cause, queue string) (commands []string, found bool) {
	s.Helper()
	for _, d := range s.lines(s.stdoutOf(exit.OK, "why", "-json", "--", queue)) {
		for _, f := range d["findings"].([]any) {
			if f := f.(map[string]any); f["cause"] == cause {
				found = true
				for _, c := range f["commands"].([]any) {
					commands = append(commands, c.(map[string]any)["command"].(string))
				}
			}
		}
	}
	return commands, found
}

// Each case blocks a group in one way. The first suggested command then goes through a
// shell, as if it were pasted, and must let the next pop deliver.
func TestTheCommandThatWhyPrintsFixesTheQueue(t *testing.T) {
	const queue, group, partition = "-it's $(false)", "a \"b\" \u202e*", "`false` p"
	type world struct {
		*testBroker
		pop     func(flags ...string) string
		advance func(time.Duration)
	}
	configure := func(option string) func(world) {
		return func(w world) { w.stdoutOf(exit.OK, "queue", "configure", "--", queue, option) }
	}
	for cause, block := range map[string]func(world){
		"paused":          func(w world) { w.stdoutOf(exit.OK, "group", "pause", "--", group, queue) },
		"pop_maintenance": func(w world) { w.do("maintenance -pop on") },
		"delayed":         configure("delayedProcessing=1h"),
		"window":          configure("windowBuffer=1h"),
		"message_failing": func(w world) {
			w.stdoutWithInput(exit.OK, w.pop(), "ack", "-status", "failed", "-delay", "1h", "-error", "no\x1b[2J\n")
		},
		"retry_delay": func(w world) { w.stdoutWithInput(exit.OK, w.pop(), "ack", "-status", "retry", "-delay", "1h") },
		"key_paused": func(w world) {
			w.stdoutOf(exit.OK, "group", "flow", "-key-separator", "/", "--", group, queue)
			w.stdoutOf(exit.OK, "group", "pause", "-key", partition, "--", group, queue)
		},
		"message_unacked": func(w world) {
			for range 5 {
				w.stdoutWithInput(exit.OK, w.pop(), "ack", "-status", "retry")
			}
		},
		"lease_held": func(w world) {
			w.pop("-n", "1", "-lease", "3600", "-worker", "w\u202e")
			w.advance(10 * time.Minute)
		},
		"started_late": func(w world) {
			w.stdoutOf(exit.OK, "group", "delete", "-yes", group)
			w.advance(time.Minute)
			w.stdoutOf(exit.Empty, "pop", "-group", group, "--", queue)
		},
	} {
		t.Run(cause, func(t *testing.T) {
			t.Parallel()
			var ahead atomic.Int64
			clock := newClock()
			s := newTestBrokerWith(t, engine.Config{Now: func() int64 { return clock() + ahead.Load() }}, api.Config{})
			w := world{testBroker: s, advance: func(d time.Duration) { ahead.Add(d.Microseconds()) }}
			w.pop = func(flags ...string) string {
				return s.stdoutOf(exit.OK, slices.Concat([]string{"pop", "-json", "-mode", "all", "-group", group}, flags, []string{"--", queue})...)
			}
			s.stdoutOf(exit.OK, "push", "-partition", partition, "--", queue, "1")
			w.pop("-ack")
			if cause == "window" { // the window opens with a push
				block(w)
			}
			s.stdoutOf(exit.OK, "push", "-partition", partition, "--", queue, "2", "3")
			block(w)

			commands, _ := s.commandsFor(cause, queue)
			text := s.stdoutOf(exit.OK, "why", "--", queue)
			if len(commands) == 0 || strings.ContainsFunc(text, func(r rune) bool { return r != '\n' && command.UnsafeForTerminal(r) }) {
				t.Fatalf("%q", text)
			}
			s.contains(text, "\n    "+commands[0]+"\n")
			s.atTerminal(exit.OK, "y\n", splitInBash(t, commands[0])[1:]...)
			if _, still := s.commandsFor(cause, queue); still {
				t.Errorf("%s did not help", commands[0])
			}
			w.pop()
		})
	}
}

func TestWhyAdvisesARunLimitThatSparesTheLongJob(t *testing.T) {
	for _, delivery := range []string{"ordered", "parallel"} {
		t.Run(delivery, func(t *testing.T) {
			var ahead atomic.Int64
			clock := newClock()
			s := newTestBrokerWith(t, engine.Config{Now: func() int64 { return clock() + ahead.Load() }}, api.Config{})
			s.do("queue configure q -create delivery=" + delivery)
			s.do("push q 1")
			held := s.do("pop q -json -lease 12000")
			ahead.Add((3 * time.Hour).Microseconds())

			want := []string{"queend workers", "maxRunSeconds=7h"}
			commands, _ := s.commandsFor("job_running", "q")
			if text := s.do("why q"); len(commands) != len(want) || strings.Contains(text, "release") {
				t.Fatal(text)
			}
			s.contains(strings.Join(commands, "\n"), want...)
			s.stdoutOf(exit.OK, splitInBash(t, commands[1])[1:]...)
			commands, _ = s.commandsFor("job_running", "q")
			if len(commands) != 1 {
				t.Errorf("the queue has a limit: %q", commands)
			}
			s.stdoutWithInput(exit.OK, held, "ack")
		})
	}
}

func TestWhyCoversEveryGroupAndAQueueWithNone(t *testing.T) {
	s := withBacklog(t)
	s.do("pop q -group done -mode all -n 3 -ack")
	s.contains(s.do("why q"), `group "done" on queue "q": 0 messages left`, "ok: ", `group "g" on queue "q": 2 messages left`)
	if got := s.lines(s.do("why q -group done -json")); len(got) != 1 || got[0]["healthy"] != true {
		t.Errorf("%v", got)
	}
	s.do("push unread 1")
	s.contains(s.do("why unread"), "problem: No worker has popped", "queend workers")
}

func TestWhySaysThatAQueueWithoutAGroupIsFullOfBytes(t *testing.T) {
	s := withBacklog(t)
	s.do("queue configure unread -create maxBytes=1000")
	s.do("push unread " + strings.Repeat("1", 600))
	s.contains(s.do("why"), " full ")
	s.contains(s.do("why unread"), "The queue is full", "maxBytes is 1000")
}

func TestWhyNamesAFullMemoryForAQueueWithoutAGroup(t *testing.T) {
	heap := func(bool) (int64, uint64) { return 60 << 30, 1 }
	s := newTestBrokerWith(t, engine.Config{Now: newClock(), MemoryBytes: 100 << 30, MeasureHeap: heap}, api.Config{})
	s.do("push unread 1")
	s.contains(s.do("why unread"), "the broker's memory is filling up", "To make room, delete queues")
}
