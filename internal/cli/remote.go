package cli

import (
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"strings"
	"text/tabwriter"
	"time"
	"unicode"

	"queend"
	"queend/client"
	"queend/internal/config"
	"queend/internal/exit"
)

// defaultURL is where commands look for a broker.
const defaultURL = "http://127.0.0.1:6632"

// remote is a command that talks to a broker.
type remote struct {
	*flags
	*client.Client
	url, token, tenant *string
	json               *bool
	timeout            *time.Duration
}

// newRemote makes the command line of one.
func newRemote(c *console, name, args, about string) *remote {
	r := &remote{flags: newFlags(c, name, args, about)}
	r.url = r.String("url", "", "the broker; QUEEND_URL or "+defaultURL+" when not given")
	r.token = r.String("token", "", "the token to send; QUEEND_TOKEN or QUEEND_TOKEN_FILE when not given, which other users cannot see")
	r.tenant = r.String("tenant", "", "the `UUID` of the tenant to act for; the default tenant when not given")
	r.json = r.Bool("json", false, "print JSON")
	r.timeout = r.Duration("timeout", 30*time.Second, "time-out of a request")
	return r
}

// connect parses the command line. When ok is false the command is over with
// code.
func (r *remote) connect(args []string, least, most int) (code int, ok bool) {
	if code, ok := r.parse(args, least, most); !ok {
		return code, false
	}
	token, err := r.c.token(*r.token)
	if err != nil {
		return r.misused(err), false
	}
	base, origin := config.CleanValue(*r.url), "-url"
	if base == "" {
		base, origin = cmp.Or(config.NewEnvironment(r.c.environ).Get("QUEEND_URL"), defaultURL), "QUEEND_URL"
	}
	if r.Client, err = client.New(base, token); err != nil {
		return r.misused(fmt.Errorf("%s: %w", origin, err)), false
	}
	if *r.timeout <= 0 {
		return r.misused(fmt.Errorf("-timeout: %v is not a positive time", *r.timeout)), false
	}
	return r.chooseTenant()
}

// chooseTenant applies -tenant. A broker without tenants ignores the header and
// would act on the queues of the default tenant, so it is refused.
func (r *remote) chooseTenant() (code int, ok bool) {
	if !r.given("tenant") {
		return exit.OK, true
	}
	if _, err := queend.ParseID(*r.tenant); err != nil {
		return r.misused(fmt.Errorf("-tenant: %q is %w", *r.tenant, err)), false
	}
	ctx, cancel := r.ctx(0)
	defer cancel()
	switch has, err := r.HasTenants(ctx); {
	case err != nil:
		return r.failed(err), false
	case !has:
		return r.failed(errors.New("-tenant: this broker does not separate tenants (QUEEN_TENANCY_HEADER), or a proxy chooses them")), false
	}
	r.Client = r.WithTenant(*r.tenant)
	return exit.OK, true
}

// given reports whether a flag is on the command line, even with an empty value.
func (f *flags) given(name string) (found bool) {
	f.Visit(func(set *flag.Flag) { found = found || set.Name == name })
	return found
}

// token returns the token to send: that of the flag, else that of QUEEND_TOKEN
// or QUEEND_TOKEN_FILE.
func (c *console) token(given string) (string, error) {
	token, origin := config.CleanValue(given), "-token"
	if token == "" {
		env := config.NewEnvironment(c.environ)
		inFile, err := env.SecretFile("QUEEND_TOKEN")
		if err != nil {
			return "", err
		}
		if token, origin = inFile, "QUEEND_TOKEN"+config.FileSuffix; token == "" {
			token, origin = env.Get("QUEEND_TOKEN"), "QUEEND_TOKEN"
		}
	}
	if strings.ContainsFunc(token, unicode.IsControl) {
		return "", fmt.Errorf("%s: the token has a line break or a control character in it", origin)
	}
	return token, nil
}

// ctx bounds one request, plus what the broker may wait for.
func (r *remote) ctx(wait time.Duration) (context.Context, context.CancelFunc) {
	return context.WithTimeout(context.Background(), *r.timeout+wait)
}

// failed reports an error of the broker or on the way to it.
func (r *remote) failed(err error) int {
	r.note("%v", err)
	return exit.Failure
}

// printJSON prints one object on a line.
func (r *remote) printJSON(v any) { printJSON(r.c.stdout, v) }

// table prints rows of cells under a heading.
type table struct{ w *tabwriter.Writer }

func newTable(out io.Writer, heading ...any) *table {
	t := &table{tabwriter.NewWriter(out, 0, 8, 2, ' ', 0)}
	t.row(heading...)
	return t
}

func (t *table) row(cells ...any) {
	for i, cell := range cells {
		if i > 0 {
			fmt.Fprint(t.w, "\t")
		}
		fmt.Fprint(t.w, clean(fmt.Sprint(cell)))
	}
	fmt.Fprintln(t.w)
}

func (t *table) flush() { _ = t.w.Flush() }

// short cuts text to n characters.
func short(s string, n int) string {
	if runes := []rune(s); len(runes) > n {
		return string(runes[:n-1]) + "…"
	}
	return s
}

// size prints bytes for people.
func size(n int64) string {
	units := []string{"B", "KiB", "MiB", "GiB", "TiB"}
	f, i := float64(n), 0
	for f >= 1024 && i < len(units)-1 {
		f, i = f/1024, i+1
	}
	if i == 0 {
		return fmt.Sprintf("%d B", n)
	}
	return fmt.Sprintf("%.1f %s", f, units[i])
}

// isTerminal reports whether somebody sees what is written to w.
func isTerminal(w io.Writer) bool {
	if checked, ok := w.(*checkedWriter); ok {
		w = checked.w
	}
	f, ok := w.(*os.File)
	if !ok {
		return false
	}
	st, err := f.Stat()
	return err == nil && st.Mode()&os.ModeCharDevice != 0
}

// progress shows on a terminal how far long work is; it is silent elsewhere.
type progress struct {
	w     io.Writer
	on    bool
	shown time.Time
}

func (c *console) progress() *progress { return &progress{w: c.stderr, on: isTerminal(c.stderr)} }

// say replaces what was shown before, a few times a second at most.
func (p *progress) say(format string, args ...any) {
	if p.on && time.Since(p.shown) > 200*time.Millisecond {
		p.shown = time.Now()
		fmt.Fprint(p.w, "\r\x1b[K", clean(fmt.Sprintf(format, args...))) // only a display of progress
	}
}

// end wipes the line.
func (p *progress) end() {
	if p.on && !p.shown.IsZero() {
		fmt.Fprint(p.w, "\r\x1b[K")
	}
}
