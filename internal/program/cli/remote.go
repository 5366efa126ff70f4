package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"strings"
	"time"
	"unicode"

	"github.com/urfave/cli/v3"

	"queend"
	"queend/client"
	"queend/internal/program/config"
	"queend/internal/program/exit"
)

// defaultURL is used if neither -url nor QUEEND_URL is given.
const defaultURL = "http://127.0.0.1:6632"

// remote is a command that calls a running broker. It adds the flags that all such
// commands share. Client is set before the action runs.
type remote struct {
	*command
	*client.Client
	url, token, tenant string
	json               bool
	timeout            time.Duration
}

const tokenUsage = "bearer token (default: QUEEND_TOKEN or QUEEND_TOKEN_FILE, which other users cannot see)"

// newRemote is newCommand for a command that calls a broker.
func (c *console) newRemote(name, argsUsage, summary, description string) *remote {
	r := &remote{command: c.newCommand(name, argsUsage, summary, description), timeout: 30 * time.Second}
	r.stringFlag(&r.url, "url", "`URL` of the broker (default: QUEEND_URL or "+defaultURL+")")
	r.stringFlag(&r.token, "token", tokenUsage)
	r.stringFlag(&r.tenant, "tenant", "act for the tenant with this `UUID` instead of the default tenant")
	r.boolFlag(&r.json, "json", "print JSON")
	r.durationFlag(&r.timeout, "timeout", "timeout of each request")
	r.spec.ShellComplete = r.completeNames(argsUsage)
	return r
}

// action is command.action that sets up the client before it calls run.
func (r *remote) action(least, most int, run func() int) *cli.Command {
	return r.command.action(least, most, func() int {
		if code := r.connect(); code != exit.OK {
			return code
		}
		return run()
	})
}

// connect validates the shared flags and creates the client. It returns an exit code.
func (r *remote) connect() int {
	token, err := r.c.token(r.token)
	if err != nil {
		return r.usageError(err)
	}
	base, origin := config.CleanValue(r.url), "-url"
	if base == "" {
		base, origin = cmp.Or(config.NewEnvironment(r.c.environ).Get("QUEEND_URL"), defaultURL), "QUEEND_URL"
	}
	if r.Client, err = r.c.openClient(base, token, nil); err != nil {
		return r.usageError(fmt.Errorf("%s: %w", origin, err))
	}
	if r.timeout <= 0 {
		return r.usageError(fmt.Errorf("-timeout: %v is not a positive time", r.timeout))
	}
	return r.chooseTenant()
}

// openClient returns the client of a command. It is verbatim, because a command reports an
// unreachable broker at once, and must not repeat a push to a queue without deduplication.
// caller may be nil.
func (c *console) openClient(url, token string, caller *http.Client) (*client.Client, error) {
	return client.Open(client.Config{
		URLs: []string{url}, Token: token, HTTPClient: caller, Verbatim: true, Audit: true, OnWarning: c.printWarning,
	})
}

// chooseTenant applies -tenant. It fails if the broker has no tenants, because such a
// broker ignores the header and would act on the default tenant's queues.
func (r *remote) chooseTenant() int {
	if !r.spec.IsSet("tenant") {
		return exit.OK
	}
	if _, err := queend.ParseID(r.tenant); err != nil {
		return r.usageError(fmt.Errorf("-tenant: %q is %w", r.tenant, err))
	}
	ctx, cancel := r.ctx(0)
	defer cancel()
	switch has, err := r.HasTenants(ctx); {
	case err != nil:
		return r.failed(err)
	case !has:
		return r.failed(errors.New("-tenant: this broker does not separate tenants (QUEEN_TENANCY_HEADER), or a proxy chooses them"))
	}
	r.Client = r.WithTenant(r.tenant)
	return exit.OK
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

// ctx returns the context for one request in which the broker may wait for up to wait.
func (r *remote) ctx(wait time.Duration) (context.Context, context.CancelFunc) {
	return context.WithTimeout(context.Background(), r.timeout+wait)
}

// request makes one call of the client within the timeout. If the broker takes long, a
// terminal shows that the command is waiting for it.
func request[In, Out any](r *remote, call func(context.Context, In) (Out, error), in In) (out Out, err error) {
	ctx, cancel := r.ctx(0)
	defer cancel()
	r.c.progress().during("waiting for the broker", func() { out, err = call(ctx, in) })
	return out, err
}

// read is request for a call without parameters.
func read[Out any](r *remote, call func(context.Context) (Out, error)) (Out, error) {
	return request(r, func(ctx context.Context, _ struct{}) (Out, error) { return call(ctx) }, struct{}{})
}

// result prints the outcome of a command: a line of text, or v with -json. It returns the
// exit code of success.
func (r *remote) result(v any, format string, args ...any) int {
	if r.json {
		r.printJSON(v)
	} else {
		r.c.printf("%s\n", escape(fmt.Sprintf(format, args...)))
	}
	return exit.OK
}

// failed reports an error of the broker or the network, and returns the exit code for
// it.
func (r *remote) failed(err error) int {
	r.note("%v%s", err, nextStep(err))
	return exit.Failure
}

// nextStep returns a clause about the setting that an error points to, or "".
func nextStep(err error) string {
	if op, ok := errors.AsType[*net.OpError](err); ok && op.Op == "dial" {
		return "; start the broker, or give its address with -url or QUEEND_URL"
	}
	if errors.Is(err, client.ErrUnauthorized) {
		return "; put a valid token in QUEEND_TOKEN (queend token create makes one)"
	}
	return ""
}

// printJSON prints one object on a line.
func (r *remote) printJSON(v any) { printJSON(r.c.stdout, v) }
