package remote

import (
	"cmp"
	"errors"
	"math/rand/v2"
	"strconv"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"gotest.tools/v3/assert"
)

// forwardDay sends messages through a throttle on a simulated clock, with the default concurrency and retry limit.
type forwardDay struct {
	messages   int
	backlog    int           // how many of them are there from the start
	partitions int           // 0 gives each message its own
	gap        time.Duration // between their pushes
	retryAfter time.Duration // in each response
	status     func(message int, at time.Duration) int
}

type forwardTotals struct {
	requests, charges, dead int
	lastDelivery, end       time.Duration
}

func (d forwardDay) run(t *testing.T) (got forwardTotals) {
	synctest.Test(t, func(t *testing.T) {
		throttle, places, start := newThrottle(16), make(chan struct{}, 16), time.Now()
		var mu sync.Mutex
		count := func(n *int) {
			mu.Lock()
			defer mu.Unlock()
			*n++
		}
		try := func(message int) (delivered bool, v verdict) {
			places <- struct{}{}
			defer func() { <-places }()
			a, err := throttle.begin(t.Context(), strconv.Itoa(message))
			if errors.Is(err, errDisplaced) {
				return false, verdict{}
			}
			assert.Check(t, err)
			time.Sleep(20*time.Millisecond + time.Duration(message))
			mu.Lock()
			r := postResult{outcome: outcomeOf(d.status(message, time.Since(start))), retryAfter: d.retryAfter}
			got.requests++
			if r.outcome == accepted {
				got.lastDelivery = time.Since(start)
			}
			mu.Unlock()
			return r.outcome == accepted, throttle.end(a, r)
		}
		var all sync.WaitGroup
		finished := make([]chan struct{}, d.messages)
		for message := range d.messages {
			finished[message] = make(chan struct{})
			all.Go(func() {
				defer close(finished[message])
				if d.partitions > 0 && message >= d.partitions {
					<-finished[message-d.partitions]
				}
				for attempt, charges := int64(1), 0; charges <= 3; attempt++ {
					delivered, v := try(message)
					if delivered {
						return
					}
					if v.charged {
						charges++
						count(&got.charges)
					}
					time.Sleep(cmp.Or(d.retryAfter, v.delay(attempt)))
				}
				count(&got.dead)
			})
			time.Sleep(time.Microsecond)
			if message >= d.backlog {
				time.Sleep(d.gap)
			}
		}
		all.Wait()
		got.end = time.Since(start)
	})
	return got
}

func failIf(fails bool, status int) int {
	if fails {
		return status
	}
	return 200
}

func TestAnOutageIsProbedAndChargesNoMessage(t *testing.T) {
	for status, probes := range map[int]int{429: 60, 502: 60, 503: 60, 504: 60, 500: 600, 404: 600, 401: 600} {
		got := forwardDay{messages: 300, status: func(_ int, at time.Duration) int {
			return failIf(at > 50*time.Millisecond && at < 10*time.Minute, status)
		}}.run(t)
		isSlowed := got.requests < 340+probes
		assert.Check(t, got.charges == 0 && isSlowed && got.end < 11*time.Minute, "%d: %+v", status, got)
	}
}

func TestAnEndpointThatComesAndGoesMakesNoDeadLetters(t *testing.T) {
	for _, status := range []int{429, 500, 503} {
		got := forwardDay{messages: 600, gap: time.Second, status: func(_ int, at time.Duration) int {
			return failIf(at%time.Minute > 15*time.Second, status)
		}}.run(t)
		assert.Check(t, got.dead == 0, "%d: %+v", status, got)
	}
}

func TestARateLimitChargesNoMessage(t *testing.T) {
	for _, status := range []int{429, 503} {
		for _, perSecond := range []int{1, 10, 50} {
			used := map[time.Duration]int{}
			got := forwardDay{messages: 500, status: func(_ int, at time.Duration) int {
				used[at/time.Second]++
				return failIf(used[at/time.Second] > perSecond, status)
			}}.run(t)
			fastest := 500 * time.Second / time.Duration(perSecond)
			assert.Check(t, got.charges == 0 && got.end < 3*fastest, "%d at %d: %+v", status, perSecond, got)
		}
	}
}

func TestRetryAfterHoldsBackEveryMessage(t *testing.T) {
	got := forwardDay{messages: 100, retryAfter: time.Minute, status: func(_ int, at time.Duration) int {
		return failIf(at < 90*time.Second, 429)
	}}.run(t)
	assert.Equal(t, got.requests, 16+1+100)
	assert.Equal(t, got.charges, 0)
}

func TestBadMessagesBecomeDeadLettersAndDoNotHoldUpTraffic(t *testing.T) {
	for _, status := range []int{400, 404, 500, 502, 503} {
		got := forwardDay{messages: 3000, gap: 200 * time.Millisecond, status: func(message int, _ time.Duration) int {
			return failIf(message < 100 && message%20 == 0, status)
		}}.run(t)
		assert.Check(t, got.dead == 5 && got.end < 601*time.Second, "%d: %+v", status, got)
	}
}

func TestBadMessagesBecomeDeadLettersWithoutFurtherTraffic(t *testing.T) {
	f := func(status, bad, good int, within time.Duration) {
		t.Helper()
		got := forwardDay{messages: bad + good, status: func(message int, _ time.Duration) int {
			return failIf(message < bad, status)
		}}.run(t)
		assert.Check(t, got.dead == bad && got.end < within && got.lastDelivery < time.Minute, "%+v", got)
	}
	f(500, 1, 0, 45*time.Second)
	f(422, 50, 0, time.Minute)
	f(500, 10, 40, time.Minute)
	f(500, 40, 40, 3*time.Minute)
	f(500, 3, 7, time.Minute)
	f(502, 1, 30, time.Minute)
}

func TestFailedMessagesDoNotKeepUntriedOnesFromProbing(t *testing.T) {
	const gap = 5 * time.Minute
	for _, status := range []int{429, 503} {
		for _, bad := range []int{10, 20, 40} {
			var longestWait time.Duration
			forwardDay{messages: bad + 4, backlog: bad - 1, gap: gap, status: func(message int, at time.Duration) int {
				if message >= bad {
					longestWait = max(longestWait, at-time.Duration(message-bad+1)*gap)
				}
				return failIf(message < bad && at < time.Hour, status)
			}}.run(t)
			assert.Check(t, longestWait < maxProbePause+time.Second, "%d with %d: %v", bad, status, longestWait)
		}
	}
}

func TestAnOutageWithFewPartitionsChargesNoMessage(t *testing.T) {
	const days = 80 * time.Hour
	f := func(status, partitions int, outage time.Duration, dead int) {
		t.Helper()
		got := forwardDay{messages: 100, partitions: partitions, status: func(_ int, at time.Duration) int {
			return failIf(at > 50*time.Millisecond && at < outage, status)
		}}.run(t)
		assert.Check(t, got.charges == 4*dead && got.dead == dead, "%d in %d partitions: %+v", status, partitions, got)
	}
	for _, partitions := range []int{2, 3, 4, 16} {
		f(500, partitions, 110*time.Minute, 0)
	}
	f(500, 1, 24*time.Second, 0)
	f(401, 1, 24*time.Second, 0)
	f(500, 1, 2*time.Hour, 1) // nothing tells the first message from a bad one
	f(429, 1, days, 0)
	f(502, 1, days, 0)
	f(503, 3, days, 0)
}

func TestATightRateLimitChargesNoMessage(t *testing.T) {
	for _, period := range []time.Duration{5 * time.Second, time.Minute} {
		for _, limit := range []int{1, 10, 70} {
			tooFast := period / time.Duration(limit) * 4 / 5
			for _, day := range []forwardDay{{}, {partitions: 1}, {partitions: 2}, {partitions: 20}, {gap: tooFast}} {
				used := map[time.Duration]int{}
				day.messages = 300
				day.status = func(_ int, at time.Duration) int {
					used[at/period]++
					return failIf(used[at/period] > limit, 503)
				}
				got := day.run(t)
				assert.Check(t, got.charges == 0, "%d in %v, %+v: %+v", limit, period, day, got)
			}
		}
	}
}

func TestNewMessagesThatUseUpARateLimitDoNotIncriminateOldOnes(t *testing.T) {
	const period = 7 * time.Second
	used := map[time.Duration]int{}
	got := forwardDay{messages: 200, backlog: 40, gap: period, status: func(_ int, at time.Duration) int {
		used[at/period]++
		return failIf(used[at/period] > 1, 503)
	}}.run(t)
	assert.Equal(t, got.charges, 0)
}

func TestALimitOnOnePartitionChargesNothingAndHoldsUpNoOther(t *testing.T) {
	var lastOther time.Duration
	day := forwardDay{messages: 600, gap: time.Second, retryAfter: time.Minute}
	day.status = func(message int, at time.Duration) int {
		if message > 0 {
			lastOther = at
		}
		return failIf(message == 0 && at < time.Hour, 429)
	}
	got := day.run(t)
	assert.Check(t, got.charges == 0 && lastOther < 600*time.Second, "%+v, %v", got, lastOther)
}

func TestARejectionDoesNotShowThatTheEndpointWorks(t *testing.T) {
	got := forwardDay{messages: 12, gap: time.Second, status: func(message int, at time.Duration) int {
		if message >= 2 {
			return 422
		}
		return failIf(at < 10*time.Minute, 500)
	}}.run(t)
	assert.Equal(t, got.dead, 10)
}

func TestABadMessageIsFoundAmongRandomFailures(t *testing.T) {
	for _, status := range []int{500, 503} {
		random := rand.New(rand.NewPCG(1, 2))
		got := forwardDay{messages: 6000, gap: 200 * time.Millisecond, status: func(message int, _ time.Duration) int {
			return failIf(message == 0 || random.IntN(20) == 0, status)
		}}.run(t)
		assert.Check(t, got.dead == 1 && got.end < 21*time.Minute, "%d: %+v", status, got)
	}
}

func TestScatteredBadMessagesDoNotStallFewPartitions(t *testing.T) {
	for _, partitions := range []int{1, 2, 4, 16} {
		got := forwardDay{messages: 400, partitions: partitions, status: func(message int, _ time.Duration) int {
			return failIf(message%23 == 7, 500)
		}}.run(t)
		assert.Check(t, got.dead == 18 && got.end < 18*45*time.Second, "%d partitions: %+v", partitions, got)
	}
}

func TestAMessageThatIsOvertakenAsAnOutageBeginsIsNotGivenUp(t *testing.T) {
	got := forwardDay{messages: 6, partitions: 2, status: func(message int, at time.Duration) int {
		return failIf(message != 1 && at < 20*time.Second, 500)
	}}.run(t)
	assert.Equal(t, got.dead, 0)
}

func TestBadMessagesAtTheHeadOfEveryPartitionAreGivenUp(t *testing.T) {
	for partitions, within := range map[int]time.Duration{1: 302 * time.Minute, 3: 182 * time.Minute} {
		got := forwardDay{messages: 9, partitions: partitions, status: func(message int, _ time.Duration) int {
			return failIf(message < 3, 500)
		}}.run(t)
		assert.Check(t, got.dead == 3 && got.end < within, "%d partitions: %+v", partitions, got)
	}
}

func TestRetryAfterDoesNotKeepABadMessageForEver(t *testing.T) {
	for _, retryAfter := range []time.Duration{time.Second, time.Hour} {
		within := gracePeriod + 12*retryAfter
		got := forwardDay{messages: 30, retryAfter: retryAfter, status: func(message int, at time.Duration) int {
			return failIf(message == 0 && at < within, 503)
		}}.run(t)
		assert.Check(t, got.dead == 1 && got.end > gracePeriod, "%+v", got)
	}
}

func TestTheMemoryOfFailuresIsBounded(t *testing.T) {
	b, now := newBlame(), time.Unix(1e9, 0)
	for i := range maxSuspects + 10 {
		b.failed(b.begin(strconv.Itoa(i), now), postResult{outcome: unclear}, now)
	}
	assert.Assert(t, len(b.suspects) <= maxSuspects+1)
}

func TestOnlySeveralFailingMessagesAreReportedAsAnOutage(t *testing.T) {
	for failing, want := range map[int]bool{1: false, 2: true} {
		b, start := newBlame(), time.Now()
		fail := func(id int, at time.Time) verdict {
			return b.failed(b.begin(strconv.Itoa(id), at), postResult{outcome: unclear}, at)
		}
		for id := range failing {
			assert.Assert(t, !fail(id, start).stalled)
		}
		assert.Equal(t, fail(0, start.Add(gracePeriod)).stalled, want)
	}
}
