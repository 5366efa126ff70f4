package inspect

import (
	"fmt"

	"queend"
	"queend/internal/engine"
)

// position is where a search continues. It holds no state in the broker, so it stays valid across
// pushes, retention and restarts.
//
// In a search by time it is the last message that was examined. In a search by id, time is 0, and
// it is the first partition and offset that were not.
type position struct {
	time      int64
	partition queend.PartitionID
	off       queend.Offset
}

const positionLayout = "%x-%x-%x"

func (p position) String() string {
	return fmt.Sprintf(positionLayout, p.time, uint64(p.partition), int64(p.off))
}

// parsePosition returns nil for "", which is the beginning.
func parsePosition(text string, byID bool) (*position, error) {
	if text == "" {
		return nil, nil
	}
	var p position
	_, err := fmt.Sscanf(text, positionLayout, &p.time, &p.partition, &p.off)
	if err != nil || p.String() != text || p.time < 0 || p.off < 0 || (p.time == 0) != byID {
		return nil, engine.Refuse(engine.CodeBadRequest, "after is not the nextAfter of this search")
	}
	return &p, nil
}
