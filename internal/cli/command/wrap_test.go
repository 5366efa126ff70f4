package command

import (
	"testing"

	"gotest.tools/v3/assert"
)

func TestACutKeepsCharactersWhole(t *testing.T) {
	assert.Equal(t, cutToWidth("e\u0301e\u0301e\u0301e\u0301", 3), "e\u0301e\u0301…")
	assert.Equal(t, cutToWidth("🇮🇹🇫🇷🇩🇪", 4), "🇮🇹…")
}
