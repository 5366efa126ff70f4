package backup

import (
	"testing"

	"gotest.tools/v3/assert"

	"queend"
	"queend/internal/backup/timeline"
	"queend/internal/engine"
)

func TestABaseIsUrgentWhileTheLogContinuesNoBase(t *testing.T) {
	ours, other := queend.ID{1}, queend.ID{2}
	for name, row := range map[string]struct {
		newest timeline.Base
		urgent bool
	}{
		"the log continues the base": {timeline.Base{Timeline: ours, Number: 1, Since: 7}, false},
		"there is no base":           {timeline.Base{Timeline: ours}, true},
		"the log has a gap":          {timeline.Base{Timeline: ours, Number: 1, Since: 6}, true},
		"a new timeline has begun":   {timeline.Base{Timeline: other, Number: 1, Since: 7}, true},
	} {
		svc := NewShipper(&engine.Engine{}, nil)
		svc.base.newest = row.newest
		svc.update(func(p *progress) { p.position = position{Timeline: timeline.Timeline{ID: ours}, since: 7} })
		assert.Equal(t, svc.baseUrgent(), row.urgent, name)
	}
}
