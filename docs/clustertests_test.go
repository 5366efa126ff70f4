package docs

import (
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"gotest.tools/v3/assert"
)

func TestTheClusterTestsThatAreNamedExist(t *testing.T) {
	var code string
	for _, dir := range []string{"test/cluster", "internal/cluster", "internal/transfer", "api"} {
		files, err := filepath.Glob(filepath.Join("..", dir, "*_test.go"))
		assert.NilError(t, err)
		for _, file := range files {
			code += read(t, file)
		}
	}
	page := read(t, "cluster-testing.md")
	for _, name := range regexp.MustCompile("`(Test\\w+)`").FindAllStringSubmatch(page, -1) {
		assert.Check(t, strings.Contains(code, "func "+name[1]+"("), "there is no test %s", name[1])
	}
	rows := regexp.MustCompile("(?m)^\\|.*\\| (`.*) \\| CL[^|]*\\|$").FindAllStringSubmatch(page, -1)
	assert.Equal(t, len(rows), 19, "known faults that name a test")
	for _, row := range rows {
		for _, name := range regexp.MustCompile("`([a-z-]+)`").FindAllStringSubmatch(row[1], -1) {
			assert.Check(t, strings.Contains(code, `{"`+name[1]+`", `), "the campaign has no schedule %s", name[1])
		}
	}
}
