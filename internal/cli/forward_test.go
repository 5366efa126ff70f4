package cli

import (
	"strings"
	"testing"

	"queend/internal/cli/exit"
)

func TestForwardRefusesBadFlagsWithoutShowingCredentials(t *testing.T) {
	const to = "-to=http://127.0.0.1:1/"
	for line, want := range map[string]string{
		"q":                                       "-to: a URL",
		"q -to=ftp://ada:hidden@localhost/":       "-to: a URL",
		"q -to=localhost/hidden":                  "-to: a URL",
		"q -to=http://ada:hidden/x@localhost":     "-to: a URL",
		"q -to=http://localhost:70000/hidden":     "-to: the port",
		"q -concurrency=0 " + to:                  "-concurrency",
		"q -request-timeout=0s " + to:             "-request-timeout",
		"q -mode=old " + to:                       "-mode",
		"q -group= " + to:                         "-group is empty",
		"q -secret-file= " + to:                   "-secret-file is empty",
		"q -secret-file=whsec_hiddenhidden " + to: "-secret-file: the file cannot be opened",
	} {
		code, _, stderr := start(t, []string{"QUEEND_URL=http://127.0.0.1:1"}, strings.Fields("forward "+line)...)
		if code != exit.Usage || !strings.Contains(stderr, want) || strings.Contains(stderr, "hidden") {
			t.Errorf("%s: exit %d, %q", line, code, stderr)
		}
	}
}
