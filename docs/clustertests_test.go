package docs

import (
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

func TestTheClusterTestsThatAreNamedExist(t *testing.T) {
	var code string
	for _, dir := range []string{"test/cluster", "internal/cluster", "internal/cluster/peer", "api"} {
		files, err := filepath.Glob(filepath.Join("..", dir, "*_test.go"))
		if err != nil {
			t.Fatal(err)
		}
		for _, file := range files {
			code += read(t, file)
		}
	}
	page := read(t, "results/cluster-testing.md")
	for _, name := range regexp.MustCompile("`(Test\\w+)`").FindAllStringSubmatch(page, -1) {
		if !strings.Contains(code, "func "+name[1]+"(") {
			t.Errorf("there is no test %s", name[1])
		}
	}
	rows := regexp.MustCompile("(?m)^\\|.*\\| (`.*) \\| CL[^|]*\\|$").FindAllStringSubmatch(page, -1)
	if len(rows) != 19 {
		t.Errorf("%d of the 19 known faults name a test", len(rows))
	}
	for _, row := range rows {
		for _, name := range regexp.MustCompile("`([a-z-]+)`").FindAllStringSubmatch(row[1], -1) {
			if !strings.Contains(code, `{"`+name[1]+`", `) {
				t.Errorf("the campaign has no schedule %s", name[1])
			}
		}
	}
}
