// Package console serves the web console, whose files are in the directory static and are compiled
// into the program. The page calls only the public routes, with relative URLs, so it has no rights
// of its own and also works under the path prefix of a proxy.
package console

import (
	"crypto/sha256"
	"embed"
	"fmt"
	"io/fs"
	"path"
	"strconv"
	"strings"
	"sync"

	"github.com/valyala/fasthttp"

	"queend/api/internal/httpx"
)

//go:embed static
var static embed.FS

// policy lets the page load only its own files and call only the broker, and makes the browser
// refuse to turn text into markup or code.
const policy = "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; connect-src 'self'; " +
	"base-uri 'none'; form-action 'none'; frame-ancestors 'none'; require-trusted-types-for 'script'"

// contentTypes lists the kinds of files that are served. Package mime is not used, because it
// follows the settings of the machine.
var contentTypes = map[string]string{
	".html": "text/html; charset=utf-8",
	".js":   "text/javascript; charset=utf-8",
	".css":  "text/css; charset=utf-8",
	".svg":  "image/svg+xml",
}

// file is a file of the console, ready to be sent.
type file struct {
	contentType, etag string
	plain, gzipped    []byte
}

// site holds files by the paths of their URLs.
type site map[string]*file

// embedded loads the files when the first is requested, so that an unused console takes no memory.
var embedded = sync.OnceValue(func() site {
	s, err := load(static)
	if err != nil {
		panic(err) // an embedded file can always be read
	}
	return s
})

// Serve responds to a GET or HEAD of / or of a file under /assets/. For any other path it changes
// nothing and returns false.
func Serve(ctx *fasthttp.RequestCtx) bool { return embedded().serve(ctx) }

func load(files fs.FS) (site, error) {
	s := site{}
	return s, fs.WalkDir(files, "static", func(name string, entry fs.DirEntry, err error) error {
		url, contentType := strings.TrimPrefix(name, "static"), contentTypes[path.Ext(name)]
		if err != nil || entry.IsDir() || contentType == "" {
			return err
		}
		if url == "/index.html" {
			url = "/"
		}
		plain, err := fs.ReadFile(files, name)
		// The tag is weak, because it stands for both encodings.
		sum := sha256.Sum256(plain)
		s[url] = &file{contentType, fmt.Sprintf(`W/"%x"`, sum[:12]), plain, fasthttp.AppendGzipBytes(nil, plain)}
		return err
	})
}

func (s site) serve(ctx *fasthttp.RequestCtx) bool {
	f := s[string(ctx.URI().PathOriginal())]
	if f == nil {
		return false
	}
	h := &ctx.Response.Header
	h.Set("Content-Security-Policy", policy)
	h.Set("X-Content-Type-Options", "nosniff")
	h.Set("Referrer-Policy", "no-referrer")
	h.Set("Cache-Control", "no-cache") // the names stay the same when the broker is upgraded
	h.Set("ETag", f.etag)
	h.Add("Vary", "Accept-Encoding")
	if status := httpx.ETagOf(&ctx.Request.Header).Check(f.etag); status != 0 {
		ctx.SetStatusCode(status)
		return true
	}
	body := f.plain
	if len(f.gzipped) < len(body) && acceptsGzip(string(ctx.Request.Header.Peek("Accept-Encoding"))) {
		body = f.gzipped
		h.SetContentEncoding("gzip")
	}
	h.SetContentType(f.contentType)
	ctx.Response.SetBodyRaw(body)
	return true
}

// acceptsGzip reads Accept-Encoding. The method of fasthttp for that knows neither weights nor
// lists without blanks.
func acceptsGzip(list string) bool {
	for item := range strings.SplitSeq(strings.ToLower(strings.ReplaceAll(list, " ", "")), ",") {
		if name, weight, weighted := strings.Cut(item, ";q="); name == "gzip" {
			q, err := strconv.ParseFloat(weight, 64)
			return !weighted || err == nil && q > 0
		}
	}
	return false
}
