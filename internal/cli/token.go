package cli

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/urfave/cli/v3"

	"queend/api/wire"
	"queend/internal/auth"
	"queend/internal/cli/command"
	"queend/internal/cli/exit"
	"queend/internal/cli/remote"
	"queend/internal/config"
)

func tokenCommand(c *command.Console) *cli.Command {
	return command.NewParent(c, "token", "make a token, or show the rights of one",
		"Works on the tokens that a broker with a key for tokens requires.",
		tokenCreateCommand(c), tokenShowCommand(c))
}

const tokenCreateDescription = `Prints a token that is signed with JWT_SECRET or JWT_SECRET_FILE. It calls no broker,
so run it with the broker's JWT_ variables:

  queend token create -role read-write -subject billing -queue 'billing.*'

A token cannot be revoked before it expires, except by changing the secret.`

func tokenCreateCommand(c *command.Console) *cli.Command {
	cmd := command.New(c, "token create", "", "make a token", tokenCreateDescription)
	var grant auth.Grant
	expires, asJSON := "30d", false
	cmd.ListFlag(&grant.Roles, "role", "grant this `ROLE`: read-only, write-only, read-write or admin")
	cmd.StringFlag(&grant.Subject, "subject", "the `NAME` of the holder, which pushed messages and the audit trail record")
	cmd.ListFlag(&grant.Queues, "queue", "allow only this `QUEUE`, in which * matches any text")
	cmd.StringFlag(&expires, "expires", "the `SPAN` after which the token expires, or never")
	cmd.BoolFlag(&asJSON, "json", "print JSON")
	return cmd.Action(0, 0, func() int {
		if err := completeGrant(&grant, expires); err != nil {
			return cmd.UsageError(err)
		}
		settings, err := config.Parse(c.Environ)
		if err != nil {
			return cmd.UsageError(err)
		}
		token, err := settings.JWT.Sign(grant)
		if err != nil {
			return cmd.UsageError(err)
		}
		for _, pattern := range grant.Queues {
			if strings.Contains(pattern, ",") {
				cmd.Note("%q is one pattern, including its comma; repeat -queue to allow several queues", pattern)
			}
		}
		report := map[string]any{"token": token, "expiresAt": nil}
		if !grant.Expires.IsZero() {
			report["expiresAt"] = command.FormatTime(grant.Expires)
		}
		if asJSON {
			command.PrintJSON(c.Stdout, report)
			return exit.OK
		}
		c.Printf("%s\n", token)
		if !cmd.Spec.IsSet("expires") {
			cmd.Note("the token expires at %s; -expires changes that", report["expiresAt"])
		}
		return exit.OK
	})
}

// completeGrant checks the flags of a grant and sets its expiry.
func completeGrant(g *auth.Grant, expires string) error {
	switch {
	case len(g.Roles) == 0:
		return errors.New("-role is required: read-only, write-only, read-write or admin")
	case slices.Contains(g.Queues, ""):
		return errors.New("-queue is empty; give it a value, or leave it out to allow every queue")
	case !utf8.ValidString(g.Subject) || slices.ContainsFunc(g.Queues, func(name string) bool { return !utf8.ValidString(name) }):
		return errors.New("-subject and -queue must be valid UTF-8")
	case expires == "never":
		return nil
	}
	span, err := command.ParseSpan(expires)
	if err != nil || span < time.Second {
		return fmt.Errorf("-expires: %q is not never, or a span of at least a second such as 12h or 30d", expires)
	}
	g.Expires = time.Now().Add(span + time.Second).Truncate(time.Second) // the claim has whole seconds
	return nil
}

func tokenShowCommand(c *command.Console) *cli.Command {
	r := remote.New(c, "token show", "", "show the rights of a token",
		"Asks the broker for the subject, roles, queues and expiry of the token in use.")
	return r.Action(0, 0, func() int {
		who, err := remote.Read(r, r.WhoAmI)
		switch {
		case err != nil:
			return r.Failed(err)
		case r.JSON || !who.TokensEnabled:
			return r.Result(who, "this broker requires no token, so everybody may do everything")
		}
		queues := "all"
		if who.Queues != nil {
			queues = cmp.Or(command.QuoteEach(*who.Queues), "none")
		}
		t := c.NewTable(nil)
		t.Row("subject", command.OrDash(wire.OrZero(who.Subject)))
		t.Row("roles", cmp.Or(strings.Join(who.Roles, ", "), "none"))
		t.Row("queues", queues)
		t.Row("expires", cmp.Or(wire.OrZero(who.ExpiresAt).String(), "never"))
		t.Flush()
		return exit.OK
	})
}
