package remote

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"strconv"

	"github.com/urfave/cli/v3"

	"queend/client"
	"queend/internal/cli/command"
	"queend/internal/cli/exit"
)

var namespaceColumns = command.Columns{
	{"NAMESPACE", "its name"},
	{"KEYS", "its keys, with expired ones that are not removed yet"},
}

var rowColumns = command.Columns{
	{"KEY", "the key"},
	{"VERSION", "rises with every write; for -expect"},
	{"EXPIRES", "the time until the row expires"},
	{"VALUE", "the start of the value"},
}

func KVCommand(c *command.Console) *cli.Command {
	return command.NewParent(c, "kv", "read and write the key-value store", "Works on the keys of the key-value store.",
		kvGetCommand(c), kvPutCommand(c), kvDeleteCommand(c), kvIncrCommand(c), kvListCommand(c))
}

func kvGetCommand(c *command.Console) *cli.Command {
	r := New(c, "kv get", "NAMESPACE KEY", "print the value of a key",
		"Prints the value as JSON. -json adds its version and times. Exits with 6 if the\nkey does not exist.")
	return r.Action(2, 2, func() int {
		res, err := r.readKey(r.Arg(0), r.Arg(1))
		switch {
		case err != nil:
			return r.Failed(err)
		case !res.Found:
			r.Note("%s does not exist", r.keyName())
			return exit.Empty
		}
		return r.Result(res.KVRow, "%s", res.Value)
	})
}

func kvPutCommand(c *command.Console) *cli.Command {
	r := New(c, "kv put", "NAMESPACE KEY VALUE", "set the value of a key",
		"Sets the value and the expiry of a key. It needs -ttl or -forever. Exits with 1 if\nthe key does not have the version of -expect."+command.ValueHelp("VALUE"))
	op := client.KVOp{Op: client.KVPut}
	checkExpiry, readValue := r.expiryFlags(&op), r.ValueFlag("VALUE")
	r.expectFlag(&op)
	return r.Action(3, 3, func() int {
		err := checkExpiry()
		if err != nil {
			return r.UsageError(err)
		}
		if op.Value, err = readValue(r.Arg(2)); err != nil {
			return r.Failed(err)
		}
		res, err := r.writeKey(op)
		if err != nil {
			return r.Failed(err)
		}
		return r.Result(res.KVRow, "stored %s as version %d", r.keyName(), res.Version)
	})
}

func kvDeleteCommand(c *command.Console) *cli.Command {
	r := New(c, "kv delete", "NAMESPACE KEY", "delete a key",
		"Deletes a key. Exits with 1 if it does not exist, or does not have the version of\n-expect."+ConfirmHelp)
	op := client.KVOp{Op: client.KVDelete}
	r.expectFlag(&op)
	g := r.guard()
	return r.Action(2, 2, func() int {
		now, err := r.readKey(r.Arg(0), r.Arg(1))
		if err == nil && (!now.Found || op.Expect != nil && *op.Expect != now.Version) {
			err = r.notApplied(now)
		}
		if err != nil {
			return r.Failed(err)
		}
		plan := fmt.Sprintf("delete %s with the value %s", r.keyName(), command.PayloadText(now.Value))
		return g.run(plan, map[string]any{"key": now.Key, "value": now.Value, "version": now.Version, "dryRun": true}, func() int {
			res, err := r.writeKey(op)
			if err != nil {
				return r.Failed(err)
			}
			return r.Result(res.KVRow, "deleted %s", r.keyName())
		})
	})
}

func kvIncrCommand(c *command.Console) *cli.Command {
	r := New(c, "kv incr", "NAMESPACE KEY [DELTA]", "add to the number of a key",
		`Adds DELTA, by default 1, to the number of a key, and prints the sum. A missing key
counts as 0. It needs -ttl or -forever, which apply only if the key is created.
Exits with 1 if the sum would be outside -min and -max, or the value is no number.`)
	op := client.KVOp{Op: client.KVIncr, Delta: "1"}
	checkExpiry := r.expiryFlags(&op)
	r.EachFlag("min", "refuse a sum below this `NUMBER`", func(text string) error { return parseNumber(text, &op.Min) })
	r.EachFlag("max", "refuse a sum above this `NUMBER`", func(text string) error { return parseNumber(text, &op.Max) })
	return r.Action(2, 3, func() int {
		err := checkExpiry()
		if err == nil && len(r.Args) == 3 {
			err = parseNumber(r.Arg(2), &op.Delta)
		}
		if err != nil {
			return r.UsageError(err)
		}
		res, err := r.writeKey(op)
		if err != nil {
			return r.Failed(err)
		}
		return r.Result(res.KVRow, "%s", res.Value)
	})
}

func kvListCommand(c *command.Console) *cli.Command {
	r := New(c, "kv list", "[NAMESPACE]", "list the namespaces, or the keys of one",
		"Lists the namespaces, or the keys of one in byte order. Exits with 6 if there are\nnone."+
			namespaceColumns.Help("Columns")+rowColumns.Help("Columns with NAMESPACE"))
	var prefix string
	r.StringFlag(&prefix, "prefix", "list only the keys that begin with this")
	return r.listAction(1, func(n int) int {
		if len(r.Args) == 0 {
			if prefix != "" {
				return r.UsageError(errors.New("-prefix needs a namespace"))
			}
			all, err := Read(r, r.KVNamespaces)
			return printList(r, "namespaces", namespaceColumns, firstRows(r, all, n), err, func(ns *client.KVNamespace) []any { return []any{ns.Name, ns.Keys} })
		}
		rows, err := collect(r, n, r.KeyPages(r.Arg(0), prefix))
		return printList(r, fmt.Sprintf("matching keys in namespace %q", r.Arg(0)), rowColumns, rows, err, func(row *client.KVRow) []any {
			return []any{row.Key, row.Version, command.TimeUntil(row.ExpiresAt),
				command.Excerpt(command.PayloadText(row.Value))}
		})
	})
}

// KeyPages returns the function with which collect reads a namespace.
func (r *Remote) KeyPages(namespace, prefix string) func(after string, limit int) ([]client.KVRow, string, error) {
	return func(after string, limit int) ([]client.KVRow, string, error) {
		page, err := Request(r, r.KVList, client.KVQuery{Namespace: namespace, Prefix: prefix, After: after, Limit: limit})
		return page.Rows, page.NextAfter, err
	}
}

// expiryFlags adds -ttl and -forever, and returns the function that checks them.
func (r *Remote) expiryFlags(op *client.KVOp) (check func() error) {
	var ttl int
	r.SecondsFlag(&ttl, "ttl", "expire after these `SECONDS`, or a span such as 1h")
	r.BoolFlag(&op.Forever, "forever", "never expire")
	return func() error {
		op.TTLSeconds = int64(ttl)
		if op.Forever == r.Spec.IsSet("ttl") {
			return errors.New("give either -ttl or -forever")
		}
		if op.Forever {
			return nil
		}
		return command.InRange("ttl", ttl, 1, math.MaxInt32)
	}
}

func (r *Remote) expectFlag(op *client.KVOp) {
	r.EachFlag("expect", "do it only if the key has this `VERSION`; 0 means that it does not exist", func(text string) error {
		n, err := strconv.ParseUint(text, 10, 63)
		if err != nil {
			return errors.New("a version is a whole number of 0 or more")
		}
		op.Expect = new(int64(n))
		return nil
	})
}

// parseNumber keeps a number as text, because the broker's sums are more exact than a float.
func parseNumber(text string, into *json.Number) error {
	number := json.Number(command.Unpadded(text))
	if _, err := json.Marshal(number); err != nil || number == "" {
		return fmt.Errorf("%q is not a number such as 5, -1 or 0.25", text)
	}
	*into = number
	return nil
}

// keyName describes the key that the arguments name.
func (r *Remote) keyName() string { return fmt.Sprintf("key %q of namespace %q", r.Arg(1), r.Arg(0)) }

func (r *Remote) readKey(namespace, key string) (client.KVResult, error) {
	return Read(r, func(ctx context.Context) (client.KVResult, error) { return r.KVGet(ctx, namespace, key) })
}

func (r *Remote) SendKV(ops []client.KVOp) ([]client.KVResult, error) {
	return Read(r, func(ctx context.Context) ([]client.KVResult, error) { return r.KV(ctx, ops...) })
}

// writeKey changes the key that the arguments name. An operation that is not applied is an error.
func (r *Remote) writeKey(op client.KVOp) (client.KVResult, error) {
	op.Namespace, op.Key = r.Arg(0), r.Arg(1)
	results, err := r.SendKV([]client.KVOp{op})
	if err != nil {
		return client.KVResult{}, err
	}
	if !results[0].Applied {
		err = r.notApplied(results[0])
	}
	return results[0], err
}

func (r *Remote) notApplied(res client.KVResult) error {
	why := fmt.Sprintf("has version %d", res.Version)
	switch {
	case res.Reason == "limit":
		why = fmt.Sprintf("is at %s, and the sum would be out of bounds", res.Value)
	case res.Reason == "type":
		why = "is not a number"
	case res.Version == 0:
		why = "does not exist"
	}
	return fmt.Errorf("%s %s; nothing was changed", r.keyName(), why)
}
