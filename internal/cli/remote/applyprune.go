package remote

import (
	"context"
	"fmt"
	"maps"
	"strings"

	"queend/client"
	"queend/internal/cli/command"
)

// A timer that was renamed in the file would go on firing beside the new one. But applications schedule cron timers
// too, so apply marks its own with a header, and -prune removes only those.

// appliedHeader is that mark. Its value names the timer, so that it means nothing on a timer to which a worker has
// copied the headers of a message. Whoever schedules the timer again without it takes the timer over.
const appliedHeader = "queen:applied"

func appliedMark(queue, key string) string { return queue + "/" + key }

func isApplied(t *client.Timer) bool { return t.Headers[appliedHeader] == appliedMark(t.Queue, t.Key) }

// withMark returns the headers of a timer with the mark, or false and the same headers if they have no room for it.
func withMark(headers map[string]string, queue, key string) (map[string]string, bool) {
	marked := map[string]string{appliedHeader: appliedMark(queue, key)}
	maps.Copy(marked, headers)
	if checkHeaderLimits(marked) != nil {
		return headers, false
	}
	return marked, true
}

// mostTimersOfOthers bounds the timers that are listed for a queue that the file omits, which may have millions.
const mostTimersOfOthers = 1000

// omittedTimers names the cron timers that the file lacks, or plans their removal. It removes none from a queue that
// the file omits, because that may be in another file.
func (p *planner) omittedTimers(s *setup, prune bool) error {
	queues, err := Read(p.Remote, p.TimerQueues)
	if err != nil {
		return err
	}
	for _, q := range queues {
		want := s.Queues[q.Queue]
		if want == nil && q.Timers > mostTimersOfOthers {
			continue
		}
		applied, others, err := p.cronTimersBesides(q.Queue, want)
		switch {
		case err != nil:
			return fmt.Errorf("timers of queue %q: %w", q.Queue, err)
		case want == nil:
			p.noteOmitted(q.Queue, applied, "-prune removes only the timers of queues that the file names")
			continue
		case !prune:
			p.noteOmitted(q.Queue, applied, "add -prune to remove what an earlier apply has scheduled")
		default:
			for _, key := range applied {
				p.removeTimer(q.Queue, key, want.line)
			}
		}
		p.noteOmitted(q.Queue, others, "-prune leaves what apply has not scheduled, so use queend timer cancel")
	}
	return nil
}

// cronTimersBesides returns the keys of the cron timers of a queue that are not wanted. want may be nil.
func (p *planner) cronTimersBesides(queue string, want *queueSetup) (applied, others []string, err error) {
	err = EachPage(p.TimerPages(queue), func(t *client.Timer) error {
		switch {
		case t.Cron == "":
		case want != nil && want.Timers[t.Key] != nil:
		case isApplied(t):
			applied = append(applied, t.Key)
		default:
			others = append(others, t.Key)
		}
		return nil
	})
	return applied, others, err
}

func (p *planner) noteOmitted(queue string, keys []string, advice string) {
	if len(keys) == 0 {
		return
	}
	const mostNamed = 20
	var names []string
	for _, key := range keys[:min(len(keys), mostNamed)] {
		names = append(names, fmt.Sprintf("%q", key))
	}
	if len(keys) > mostNamed {
		names = append(names, "...")
	}
	p.Note("queue %q keeps %s that the file omits: %s; %s",
		queue, command.Count(len(keys), "cron timer"), strings.Join(names, ", "), advice)
}

func (p *planner) removeTimer(queue, key string, line int) {
	p.steps = append(p.steps, step{
		Action: "remove", Kind: "timer", Queue: queue, Key: key, Line: line, Text: timerName(queue, key),
		send: func(ctx context.Context) error {
			return errorOf(p.ApplyTimers(ctx, client.TimerOp{Cancel: true, Queue: queue, Key: key}))
		},
	})
}

func timerName(queue, key string) string { return fmt.Sprintf("timer %q of queue %q", key, queue) }
