package cli

import (
	"bytes"
	"os/exec"
	"strings"
	"testing"

	"queend/internal/cli/command"
	"queend/internal/cli/exit"
	"queend/internal/config"
)

func TestTheManualHasEverything(t *testing.T) {
	var page bytes.Buffer
	if code := Run([]string{"man"}, nil, &page, &page); code != exit.OK {
		t.Fatalf("exit code %d: %s", code, page.String())
	}
	text := strings.ReplaceAll(page.String(), `\-`, "-")
	want := []string{".TH QUEEND 1 ", `\fB--data\fP`, `\fB--profile\fP`, `\fB--version\fP`}
	for _, c := range commands(new(command.Console)).Commands {
		want = append(want, ".SS "+c.Name+"\n", "Usage: queend "+c.Name+" ")
	}
	for _, s := range config.Settings() {
		want = append(want, `\fB`+s.Name+"\\fP\n"+s.Effect)
	}
	for _, e := range exit.Codes {
		want = append(want, e.Meaning)
	}
	for _, s := range want {
		if !strings.Contains(text, s) {
			t.Errorf("the manual does not have %q", s)
		}
	}
}

func TestGroffTakesTheManual(t *testing.T) {
	groff, err := exec.LookPath("groff")
	if err != nil {
		t.Skip("groff is missing")
	}
	var shown, complaints bytes.Buffer
	_, page, _ := start(t, nil, "man")
	cmd := exec.Command(groff, "-man", "-ww", "-Tascii", "-P-c")
	cmd.Stdin, cmd.Stdout, cmd.Stderr = strings.NewReader(page), &shown, &complaints
	if err := cmd.Run(); err != nil || complaints.Len() > 0 {
		t.Errorf("%v\n%s", err, complaints.String())
	}
	for _, want := range []string{"QUEEN_DATA_DIR", "queend backup"} {
		if !strings.Contains(shown.String(), want) {
			t.Errorf("not shown: %s", want)
		}
	}
}

func TestRoffHasNoRequestsInText(t *testing.T) {
	root := commands(new(command.Console))
	root.Command("verify").Description = ".TH a-b\n'c\\d\n e"
	page, err := manPage(root)
	if want := "\\&.TH a-b\n\\&'c\\\\\\&d\n e"; err != nil || !strings.Contains(page, want) {
		t.Errorf("%v: no %q in:\n%s", err, want, page)
	}
}
