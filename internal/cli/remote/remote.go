// Package remote has the commands that call a running broker, through package client. A file is named
// after its command, except for those that the commands share:
//
//	remote.go         the flags, the client and the reporting of errors
//	guard.go          -yes and -dry-run
//	pages.go          listings
//	batches.go        requests that adapt to the body limit
//	explain.go        the reasons for an empty result
//	completenames.go  completion of the names of queues and groups
package remote

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"slices"
	"strings"
	"time"
	"unicode"

	"github.com/urfave/cli/v3"

	"queend"
	"queend/client"
	"queend/internal/cli/command"
	"queend/internal/cli/exit"
	"queend/internal/config"
)

// defaultURL is used if neither -url nor QUEEND_URL is given.
const defaultURL = "http://127.0.0.1:6632"

// Remote is a command that calls a running broker. It adds the flags that all such
// commands share. Client is set before the action runs.
type Remote struct {
	*command.Command
	*client.Client
	url, token, Tenant string
	JSON               bool
	timeout            time.Duration
}

const TokenUsage = "bearer token (default: QUEEND_TOKEN or QUEEND_TOKEN_FILE, which other users cannot see)"

// New is command.New for a command that calls a broker.
func New(c *command.Console, name, argsUsage, summary, description string) *Remote {
	r := &Remote{Command: command.New(c, name, argsUsage, summary, description), timeout: 30 * time.Second}
	r.StringFlag(&r.url, "url", "`URL` of the broker (default: QUEEND_URL or "+defaultURL+")")
	r.StringFlag(&r.token, "token", TokenUsage)
	r.StringFlag(&r.Tenant, "tenant", "act for the tenant with this `UUID` instead of the default tenant")
	r.BoolFlag(&r.JSON, "json", "print JSON")
	r.DurationFlag(&r.timeout, "timeout", "timeout of each request")
	r.Spec.ShellComplete = r.completeNames(argsUsage)
	return r
}

// Action is Command.Action that sets up the client before it calls run.
func (r *Remote) Action(least, most int, run func() int) *cli.Command {
	return r.Command.Action(least, most, func() int {
		if code := r.connect(); code != exit.OK {
			return code
		}
		return run()
	})
}

// connect validates the shared flags and creates the client. It returns an exit code.
func (r *Remote) connect() int {
	token, err := Token(r.Console, r.token)
	if err != nil {
		return r.UsageError(err)
	}
	base, origin := config.CleanValue(r.url), "-url"
	if base == "" {
		env := config.NewEnvironment(r.Environ)
		base, origin = cmp.Or(env.Get("QUEEND_URL"), defaultURL), "QUEEND_URL"
		for _, notice := range env.Misspellings(origin) { // the command would silently act on another broker
			r.Note("%s", notice)
		}
	}
	if r.Client, err = OpenClient(r.Console, base, token, nil); err != nil {
		return r.UsageError(fmt.Errorf("%s: %w", origin, err))
	}
	if r.timeout <= 0 {
		return r.UsageError(fmt.Errorf("-timeout: %v is not a positive time", r.timeout))
	}
	return r.chooseTenant()
}

// OpenClient returns the client of a command. It is verbatim, because a command reports an
// unreachable broker at once, and must not repeat a push to a queue without deduplication.
// caller may be nil.
func OpenClient(c *command.Console, url, token string, caller *http.Client) (*client.Client, error) {
	return client.Open(client.Config{
		URLs: []string{url}, Token: token, HTTPClient: caller, Verbatim: true, Audit: true, OnWarning: c.PrintWarning,
	})
}

// chooseTenant applies -tenant. It fails if the broker has no tenants, because such a
// broker ignores the header and would act on the default tenant's queues.
func (r *Remote) chooseTenant() int {
	if !r.Spec.IsSet("tenant") {
		return exit.OK
	}
	if _, err := queend.ParseID(r.Tenant); err != nil {
		return r.UsageError(fmt.Errorf("-tenant: %q is %w", r.Tenant, err))
	}
	switch has, err := Read(r, r.HasTenants); {
	case err != nil:
		return r.Failed(err)
	case !has:
		return r.Failed(errors.New("-tenant: this broker does not separate tenants (QUEEN_TENANCY_HEADER), or a proxy chooses them"))
	}
	r.Client = r.WithTenant(r.Tenant)
	return exit.OK
}

// Token returns the token to send: that of the flag, else that of QUEEND_TOKEN
// or QUEEND_TOKEN_FILE.
func Token(c *command.Console, given string) (string, error) {
	token, origin := config.CleanValue(given), "-token"
	if token == "" {
		env := config.NewEnvironment(c.Environ)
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

// Context returns the context for one request in which the broker may wait for up to wait.
func (r *Remote) Context(wait time.Duration) (context.Context, context.CancelFunc) {
	return context.WithTimeout(context.Background(), r.timeout+wait)
}

// Request makes one call of the client within the timeout. If the broker takes long, a
// terminal shows that the command is waiting for it.
func Request[In, Out any](r *Remote, call func(context.Context, In) (Out, error), in In) (out Out, err error) {
	ctx, cancel := r.Context(0)
	defer cancel()
	r.Progress().During("waiting for the broker", func() { out, err = call(ctx, in) })
	return out, err
}

// Read is Request for a call without parameters.
func Read[Out any](r *Remote, call func(context.Context) (Out, error)) (Out, error) {
	return Request(r, func(ctx context.Context, _ struct{}) (Out, error) { return call(ctx) }, struct{}{})
}

// Result prints the outcome of a command: a line of text, or v with -json. It returns the
// exit code of success.
func (r *Remote) Result(v any, format string, args ...any) int {
	if r.JSON {
		r.PrintJSON(v)
	} else {
		r.Printf("%s\n", command.Escape(fmt.Sprintf(format, args...)))
	}
	return exit.OK
}

// Failed reports an error of the broker or the network, and returns the exit code for
// it.
func (r *Remote) Failed(err error) int {
	r.Note("%v%s", err, NextStep(err))
	return exit.Failure
}

// NextStep returns a clause about the setting that an error points to, or "".
func NextStep(err error) string {
	if op, ok := errors.AsType[*net.OpError](err); ok && op.Op == "dial" {
		return "; start the broker, or give its address with -url or QUEEND_URL"
	}
	if errors.Is(err, client.ErrUnauthorized) {
		return "; put a valid token in QUEEND_TOKEN (queend token create makes one)"
	}
	if lacksRoute(err) {
		return "; the broker may be older than this command, or the path of its URL is wrong"
	}
	return ""
}

// lacksRoute reports whether the broker does not know the route of a request.
func lacksRoute(err error) bool {
	failure, ok := errors.AsType[*client.Error](err)
	return ok && failure.Code == "no_such_route"
}

// lacksResource reports whether the broker knows the route of a request, but not the thing that it names.
func lacksResource(err error) bool { return errors.Is(err, client.ErrNotFound) && !lacksRoute(err) }

// PrintJSON prints one object on a line.
func (r *Remote) PrintJSON(v any) { command.PrintJSON(r.Stdout, v) }

// commandLine returns a command for the user to paste. It goes to the same broker and
// tenant as the running command, and never contains the token.
func (r *Remote) commandLine(name string, flags []string, args ...string) string {
	if r.url != "" {
		flags = append(slices.Clip(flags), "-url", r.url)
	}
	if r.Tenant != "" {
		flags = append(slices.Clip(flags), "-tenant", r.Tenant)
	}
	words := slices.Concat(args, flags)
	if slices.ContainsFunc(args, func(arg string) bool { return strings.HasPrefix(arg, "-") }) {
		words = slices.Concat(flags, []string{"--"}, args)
	}
	line := "queend " + name
	for _, word := range words {
		line += " " + command.ShellQuote(word)
	}
	return line
}
