package state

import (
	"slices"
	"testing"

	"gotest.tools/v3/assert"
)

func stepped(steps ...Step) *Clock {
	s := New()
	for _, step := range steps {
		(&ClockStepped{step}).apply(s, step.At)
	}
	return &s.Clock
}

func TestTimesConvertWithTheOffsetOfTheirMoment(t *testing.T) {
	c := stepped(Step{At: 100, To: 50}, Step{At: 110, From: 50, To: 0}, Step{At: 200, To: -20})
	for steady, wall := range map[int64]int64{99: 99, 100: 150, 109: 159, 110: 110, 200: 180, 0: 0, Never: Never, BeforeAll: BeforeAll} {
		assert.Equal(t, c.Wall(steady), wall)
	}
	for wall, steady := range map[int64]int64{99: 99, 105: 100, 110: 110, 155: 155, 185: 205, 900: 920} {
		assert.Equal(t, c.Steady(wall), steady, "wall time %d", wall)
	}
	assert.DeepEqual(t, slices.Collect(c.From(155))[:2], []Span{{105, 110}, {155, 200}})
	assert.DeepEqual(t, c.Shown(90), []Span{{90, 100}, {150, 160}, {110, 200}})
}

func TestTheHistoryOfStepsIsBounded(t *testing.T) {
	var steps []Step
	for i := range int64(3 * maxSteps) {
		steps = append(steps, Step{At: 10 * (i + 1), From: i, To: i + 1})
	}
	c := stepped(steps...)
	assert.DeepEqual(t, c.Steps(), steps[2*maxSteps:])
	assert.Equal(t, c.Wall(1), int64(1+2*maxSteps))
}
