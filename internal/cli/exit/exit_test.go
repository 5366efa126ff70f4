package exit

import (
	"fmt"
	"testing"

	"queend/internal/broker"
)

func TestAWrongKeyEndsWithTheExitCodeOfABadSetting(t *testing.T) {
	if code := CodeOf(fmt.Errorf("start: %w", broker.ErrEncryptionKey)); code != Usage {
		t.Errorf("exit code %d", code)
	}
}
