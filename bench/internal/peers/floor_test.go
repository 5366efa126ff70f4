package peers

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
)

func TestFloorKeepsWhatItAnswers(t *testing.T) {
	path := filepath.Join(t.TempDir(), "log")
	a, err := openAppender(path)
	if err != nil {
		t.Fatal(err)
	}
	var wg sync.WaitGroup
	for i := range 50 {
		wg.Go(func() {
			for j := range 4 {
				if err := a.append(fmt.Appendf(nil, "<%02d.%d>", i, j)); err != nil {
					t.Error(err)
				}
			}
		})
	}
	wg.Wait()
	a.close()
	text, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	for i := range 50 {
		for j := range 4 {
			if strings.Count(string(text), fmt.Sprintf("<%02d.%d>", i, j)) != 1 {
				t.Errorf("%d.%d is not there once", i, j)
			}
		}
	}
}
