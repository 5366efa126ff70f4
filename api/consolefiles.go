package api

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

// consoleFS has the files of the web console. Its page calls only the public routes, with relative URLs, so it has
// no rights of its own and also works under the path prefix of a proxy.
//
//go:embed console/static
var consoleFS embed.FS

// consolePolicy lets the page load only its own files and call only the broker, and makes the browser
// refuse to turn text into markup or code.
const consolePolicy = "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; " +
	"connect-src 'self'; base-uri 'none'; form-action 'none'; frame-ancestors 'none'; " +
	"require-trusted-types-for 'script'"

// contentTypes lists the kinds of files that are served. Package mime is not used, because it
// follows the settings of the machine.
var contentTypes = map[string]string{
	".html": "text/html; charset=utf-8",
	".js":   "text/javascript; charset=utf-8",
	".css":  "text/css; charset=utf-8",
	".svg":  "image/svg+xml",
}

// consoleFile is a file of the console, ready to be sent.
type consoleFile struct {
	contentType, etag string
	plain, gzipped    []byte
}

// consoleSite holds files by the paths of their URLs.
type consoleSite map[string]*consoleFile

// embeddedConsole loads the files when the first is requested, so that an unused console takes no memory.
var embeddedConsole = sync.OnceValue(func() consoleSite {
	s, err := loadConsole(consoleFS)
	if err != nil {
		panic(err) // an embedded file can always be read
	}
	return s
})

func loadConsole(files fs.FS) (consoleSite, error) {
	s := consoleSite{}
	return s, fs.WalkDir(files, "console/static", func(name string, entry fs.DirEntry, err error) error {
		url, contentType := strings.TrimPrefix(name, "console/static"), contentTypes[path.Ext(name)]
		if err != nil || entry.IsDir() || contentType == "" {
			return err
		}
		if url == "/index.html" {
			url = "/"
		}
		plain, err := fs.ReadFile(files, name)
		// The tag is weak, because it stands for both encodings.
		sum := sha256.Sum256(plain)
		etag := fmt.Sprintf(`W/"%x"`, sum[:12])
		s[url] = &consoleFile{contentType, etag, plain, fasthttp.AppendGzipBytes(nil, plain)}
		return err
	})
}

// serve responds to a GET or HEAD of / or of a file under /assets/. For any other path it changes
// nothing and returns false.
func (s consoleSite) serve(ctx *fasthttp.RequestCtx) bool {
	f := s[string(ctx.URI().PathOriginal())]
	if f == nil {
		return false
	}
	h := &ctx.Response.Header
	h.Set("Content-Security-Policy", consolePolicy)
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
