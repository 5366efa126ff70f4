package process

import (
	"slices"
	"testing"
)

func TestTheAddressOfAMemberIsNotGivenOutAgain(t *testing.T) {
	promised, err := FreeAddresses(500)
	if err != nil {
		t.Fatal(err)
	}
	for range 500 {
		if port, err := freePort(); err != nil || slices.Contains(promised, "127.0.0.1:"+port) {
			t.Fatalf("port %s: %v", port, err)
		}
	}
}
