package remote

import (
	"testing"

	"queend/internal/cli/command"
)

// The broker ends a page when its budget is spent, whether or not it has found anything.
func TestAnEmptyPageDoesNotEndAListing(t *testing.T) {
	rows, err := collect(&Remote{Command: &command.Command{Console: &command.Console{}}}, 5, func(after string, _ int) ([]string, string, error) {
		if after == "" {
			return nil, "next", nil
		}
		return []string{after}, "", nil
	})
	if err != nil || len(rows) != 1 {
		t.Error(rows, err)
	}
}
