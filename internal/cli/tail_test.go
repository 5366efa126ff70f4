package cli

import (
	"bytes"
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"regexp"
	"strings"
	"sync/atomic"
	"testing"

	"gotest.tools/v3/assert"

	"queend/internal/cli/command"
	"queend/internal/cli/exit"
)

// hookedWriter calls after with all that was written so far.
type hookedWriter struct {
	text  strings.Builder
	after func(text string)
}

func (w *hookedWriter) Write(p []byte) (int, error) {
	n, err := w.text.Write(p)
	w.after(w.text.String())
	return n, err
}

func TestTailFollowsARecreatedQueue(t *testing.T) {
	for _, flags := range []string{"", "-partition Default"} {
		for _, fresh := range []int{2, 3, 5} { // fewer than, as many as and more than the old queue had
			s := newTestBroker(t)
			s.stdoutOf(exit.OK, "push", "-id", "old", "q", "1", "2", "3")
			out := &hookedWriter{after: func(text string) {
				if !strings.HasSuffix(text, "old-3 3\n") {
					return
				}
				if _, err := s.client().Call(t.Context(), http.MethodDelete, "/api/v1/resources/queues/q", nil, nil); err != nil {
					t.Fatal(err)
				}
				s.stdoutWithInput(exit.OK, strings.Repeat("0\n", fresh), "push", "-id", "new", "q")
			}}
			var said bytes.Buffer
			code := run(&command.Console{Stdout: out, Stderr: &said}, strings.Fields("tail -once -n 2 -url "+s.url+" "+flags+" q"))
			want := "old-2 old-3"
			for i := range fresh {
				want += fmt.Sprint(" new-", i+1)
			}
			if got := strings.Join(regexp.MustCompile(`(old|new)-\d`).FindAllString(out.text.String(), -1), " "); code != exit.OK || got != want {
				t.Errorf("%q: exit %d, %s, want %s\n%s", flags, code, got, want, &said)
			}
			s.contains(said.String(), "made anew")
		}
	}
}

func TestTailDoesNotCountSkippedOffsetsAsLostMessages(t *testing.T) {
	t.Parallel()
	s := newForgetfulBroker(t)
	s.do("push q -partition long 1 2 3")
	s.do("push q -partition p 41")
	out := &hookedWriter{after: func(text string) {
		if strings.HasSuffix(text, " 41\n") {
			s.removePartitions()
			s.do("push q -partition p 42")
		}
	}}
	var said bytes.Buffer
	run(&command.Console{Stdout: out, Stderr: &said}, strings.Fields("tail -once -partition p -url "+s.url+" q"))
	s.contains(out.text.String(), " 42\n")
	s.contains(said.String(), "offsets 1 to 2 were removed before they were read, or never used")
}

func TestTailStartsAtTheLastMessages(t *testing.T) {
	s := newTestBroker(t)
	s.stdoutOf(exit.OK, "push", "q", "1", "2", "3")
	s.stdoutOf(exit.OK, "push", "q", "4")
	for n, want := range []int{0, 1, 2, 3, 4, 4} {
		if got := s.lines(s.stdoutOf(exit.OK, "tail", "-once", "-json", "-n", fmt.Sprint(n), "q")); len(got) != want {
			t.Errorf("-n %d: %v", n, got)
		}
	}
}

func TestTailGoesOnByTimeAfterARestore(t *testing.T) {
	for _, fresh := range []int{0, 1, 3} { // none, fewer than and more than the restore has taken back
		s, restored := newTestBroker(t), newTestBroker(t)
		restored.do("push q -id kept 1 2")
		s.do("push q -id old 1 2 3 4")
		want := "old-3 old-4"
		for i := range fresh {
			restored.do(fmt.Sprintf("push q -id new-%d 0", i))
			want += fmt.Sprint(" new-", i)
		}
		var current atomic.Value
		current.Store(s.url)
		proxy := httptest.NewServer(&httputil.ReverseProxy{Rewrite: func(r *httputil.ProxyRequest) {
			r.SetURL(must(url.Parse(current.Load().(string))))
		}})
		t.Cleanup(proxy.Close)
		out := &hookedWriter{after: func(string) { current.Store(restored.url) }}
		var said bytes.Buffer
		run(&command.Console{Stdout: out, Stderr: &said}, strings.Fields("tail -once -n 2 -url "+proxy.URL+" q"))
		got := regexp.MustCompile(`(kept|old|new)-\d`).FindAllString(out.text.String(), -1)
		assert.Equal(t, strings.Join(got, " "), want)
		s.contains(said.String(), "restored; going on at offset 2")
	}
}
