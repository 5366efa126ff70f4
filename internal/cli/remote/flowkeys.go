package remote

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/urfave/cli/v3"

	"queend/client"
	"queend/internal/cli/command"
)

var flowKeyColumns = command.Columns{
	{"KEY", "the name of its partitions up to the separator"},
	{"READY", "jobs and ordered partitions that wait for a worker or a limit"},
	{"LEASED", "jobs and ordered partitions that a worker holds"},
	{"TOKENS", "messages that its rate allows now"},
	{"HELD BY", "key_paused, rate_limited or concurrency_limited"},
	{"LEFT", "the time until that ends by itself"},
	{"OVERRIDE", "the limits in which it differs from the policy"},
}

func groupKeysCommand(c *command.Console) *cli.Command {
	r := New(c, "group keys", "GROUP QUEUE", "list the keys of a group's flow policy",
		"Lists the keys that are active or have an override or a pause, by name. Exits with 6\nif there is none."+
			flowKeyColumns.Help("Columns"))
	n := 100
	r.IntFlag(&n, "n", "maximum number of keys")
	return r.Action(2, 2, func() int {
		if err := command.InRange("n", n, 1, math.MaxInt32); err != nil {
			return r.UsageError(err)
		}
		keys, err := collect(r, n, r.FlowKeyPages(r.subscription(), nil))
		return printList(r, "active keys", flowKeyColumns, keys, r.nameMissingGroup(r.subscription(), err), flowKeyCells)
	})
}

// FlowKeyPages returns the page function for the keys of a policy after one, which may be nil.
func (r *Remote) FlowKeyPages(s client.Subscription, after *string) func(string, int) ([]client.FlowKey, string, error) {
	return func(_ string, limit int) ([]client.FlowKey, string, error) {
		page, err := Request(r, r.FlowKeys, client.FlowKeyQuery{Subscription: s, After: after, Limit: limit})
		if after = page.Next; after == nil {
			return page.Keys, "", err
		}
		return page.Keys, "more", err // the cursor itself may be empty, which would end the listing
	}
}

func flowKeyCells(k *client.FlowKey) []any {
	var tokens, heldBy any = "-", "-"
	if k.Tokens != nil {
		tokens = *k.Tokens
	}
	if k.HeldBy != "" {
		heldBy = command.Yellow.Cell(k.HeldBy)
	}
	return []any{
		k.Key, k.Ready, k.Leased, command.Detail(tokens), heldBy, command.Detail(command.TimeUntil(k.Until)),
		command.Excerpt(command.OrDash(describeOverride(k.Override))),
	}
}

// describeOverride returns "" for nil.
func describeOverride(o *client.KeyOverride) string {
	if o == nil {
		return ""
	}
	var parts []string
	if o.Concurrency > 0 {
		parts = append(parts, fmt.Sprint("concurrency ", o.Concurrency))
	}
	if o.Rate.Messages > 0 {
		parts = append(parts, "rate "+describeRate(o.Rate))
	}
	for _, limit := range o.Lifted {
		parts = append(parts, "unlimited "+limit)
	}
	if o.Weight > 0 {
		parts = append(parts, fmt.Sprint("weight ", o.Weight))
	}
	return strings.Join(parts, ", ")
}

func groupOverrideCommand(c *command.Console) *cli.Command {
	r := New(c, "group override", "GROUP QUEUE KEY", "give one key its own limits",
		`Changes the named limits of one key, and keeps its others. The value 0 takes a limit
from the group's flow policy again.`)
	flags := r.limitFlags("", "the key")
	flags.addWeight("the key")
	var lift []string
	var remove bool
	r.ListFlag(&lift, "lift", "free the key from the policy's `LIMIT`, concurrency or rate")
	r.BoolFlag(&remove, "remove", "remove the whole override")
	return r.Action(3, 3, func() int {
		if remove == (flags.given() || lift != nil) {
			return r.UsageError(errors.New("name a limit to change or -remove; queend group keys shows the overrides"))
		}
		s, key := r.subscription(), r.Arg(2)
		var override client.KeyOverride
		if !remove {
			var err error
			if override, err = r.currentOverride(s, key); err != nil {
				return r.Failed(r.nameMissingGroup(s, err))
			}
			if err := changeOverride(&override, flags, lift); err != nil {
				return r.UsageError(err)
			}
		}
		k, err := Request(r, func(ctx context.Context, o client.KeyOverride) (client.FlowKey, error) {
			return r.OverrideKey(ctx, s, key, o)
		}, override)
		if err != nil {
			return r.Failed(r.nameMissingGroup(s, err))
		}
		return r.Result(k, "key %q has %s", key, cmp.Or(describeOverride(k.Override), "the limits of the policy"))
	})
}

// changeOverride applies the flags of group override.
func changeOverride(o *client.KeyOverride, flags *limitFlags, lift []string) error {
	named := map[string]bool{"concurrency": flags.concurrency != nil, "rate": flags.messages != nil}
	o.Lifted = slices.DeleteFunc(o.Lifted, func(limit string) bool { return named[limit] })
	for _, limit := range lift {
		if given, known := named[limit]; !known {
			return fmt.Errorf("-lift: %q is not concurrency or rate", limit)
		} else if given {
			return fmt.Errorf("-%[1]s and -lift %[1]s contradict each other", limit)
		}
	}
	o.Lifted = append(o.Lifted, lift...)
	return flags.apply(&o.KeyLimits)
}

// currentOverride finds a key in the listing, which it reads from shortly before that key.
func (r *Remote) currentOverride(s client.Subscription, key string) (client.KeyOverride, error) {
	query := client.FlowKeyQuery{Subscription: s, Limit: PageSize}
	if _, last := utf8.DecodeLastRuneInString(key); last > 0 {
		query.After = new(key[:len(key)-last])
	}
	for {
		page, err := Request(r, r.FlowKeys, query)
		if i := slices.IndexFunc(page.Keys, func(k client.FlowKey) bool { return k.Key == key }); i >= 0 {
			return *cmp.Or(page.Keys[i].Override, &client.KeyOverride{}), err
		}
		if query.After = page.Next; err != nil || page.Next == nil || *page.Next > key {
			return client.KeyOverride{}, err
		}
	}
}
