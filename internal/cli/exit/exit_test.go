package exit

import (
	"fmt"
	"testing"

	"queend/internal/disk/encryption"
)

func TestAWrongKeyEndsWithTheExitCodeOfABadSetting(t *testing.T) {
	if code := CodeOf(fmt.Errorf("start: %w", encryption.ErrEncryptionKey)); code != Usage {
		t.Errorf("exit code %d", code)
	}
}
