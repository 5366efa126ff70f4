package api

import (
	"io/fs"
	"path"
	"strings"
	"testing"
	"testing/fstest"

	"github.com/valyala/fasthttp"
)

var script = strings.Repeat("export const a = 1;\n", 50)

// getFile returns the response of a small site, or nil. headers are pairs of name and value.
func getFile(t *testing.T, url string, headers ...string) *fasthttp.Response {
	t.Helper()
	s, err := loadConsole(fstest.MapFS{
		"console/static/index.html":        {Data: []byte("<p>")},
		"console/static/assets/views/a.js": {Data: []byte(script)},
		"console/static/assets/a.css":      {}, "console/static/assets/a.svg": {},
		"console/static/assets/notes.txt": {},
	})
	if err != nil {
		t.Fatal(err)
	}
	var ctx fasthttp.RequestCtx
	ctx.Request.SetRequestURI(url)
	for i := 0; i < len(headers); i += 2 {
		ctx.Request.Header.Set(headers[i], headers[i+1])
	}
	if !s.serve(&ctx) {
		return nil
	}
	return &ctx.Response
}

func TestOnlyThePageAndItsAssetsAreServed(t *testing.T) {
	for url, want := range map[string]string{
		"/": "text/html; charset=utf-8", "/assets/views/a.js?v=1": "text/javascript; charset=utf-8",
		"/assets/a.css": "text/css; charset=utf-8", "/assets/a.svg": "image/svg+xml",
		"/assets/notes.txt": "", "/assets/views": "", "/assets/../index.html": "", "/assets/b.js": "",
	} {
		contentType := ""
		got := getFile(t, url)
		if got != nil {
			contentType = string(got.Header.ContentType())
		}
		if contentType != want {
			t.Errorf("%s: %v, want %q", url, got, want)
		}
	}
}

func TestAFileIsSentAgainOnlyIfItHasChanged(t *testing.T) {
	tag := string(getFile(t, "/").Header.Peek("ETag"))
	if got := getFile(t, "/", "If-None-Match", `"other", `+tag); got.StatusCode() != 304 || len(got.Body()) > 0 {
		t.Errorf("with its own tag: %v", got)
	}
	if got := getFile(t, "/assets/views/a.js", "If-None-Match", tag); string(got.Body()) != script {
		t.Errorf("with another tag: %v", got)
	}
	if got := getFile(t, "/", "If-None-Match", "*"); got.StatusCode() != 304 {
		t.Errorf("with *: %v", got)
	}
	if got := getFile(t, "/", "If-Match", `"other"`); got.StatusCode() != 412 || len(got.Body()) > 0 {
		t.Errorf("with If-Match: %v", got)
	}
}

func TestAFileIsCompressedForThoseWhoAcceptThat(t *testing.T) {
	for accepted, want := range map[string]string{"": "", "br": "", "gzip;q=0": "", "br,GZIP": "gzip", "gzip; q=0.5, br": "gzip"} {
		got := getFile(t, "/assets/views/a.js", "Accept-Encoding", accepted)
		if body, err := got.BodyUncompressed(); err != nil || string(body) != script || string(got.Header.ContentEncoding()) != want {
			t.Errorf("%q: %v, %v", accepted, err, &got.Header)
		}
	}
}

func FuzzGzipIsNeverChosenUnlessItIsNamed(f *testing.F) {
	f.Add("br, gzip;q=0.1")
	f.Fuzz(func(t *testing.T, list string) {
		if acceptsGzip(list) && !strings.Contains(strings.ToLower(strings.ReplaceAll(list, " ", "")), "gzip") {
			t.Errorf("%q", list)
		}
	})
}

func TestEveryEmbeddedFileHasAContentType(t *testing.T) {
	err := fs.WalkDir(consoleFS, ".", func(name string, entry fs.DirEntry, err error) error {
		if err == nil && !entry.IsDir() && contentTypes[path.Ext(name)] == "" {
			t.Errorf("%s is compiled in, but never served", name)
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
}
