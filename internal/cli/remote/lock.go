package remote

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/urfave/cli/v3"

	"queend/client"
	"queend/internal/cli/command"
)

var permitColumns = command.Columns{
	{"LOCK", "the name of the lock"},
	{"SLOT", "which permit of a semaphore it is"},
	{"OWNER", "the name that its holder gave"},
	{"TOKEN", "for lock renew and lock release; changes with every renewal"},
	{"HELD", "how long ago it was acquired"},
	{"LEFT", "the time until it expires, unless it is renewed"},
}

func permitCells(h *client.LockHolder) []any {
	return []any{h.Name, h.Slot, command.Cyan.Cell(command.OrDash(h.Owner)), h.Token,
		command.TimeSince(h.Since), command.TimeUntil(h.ExpiresAt)}
}

// maxSlots is the largest number of permits of a semaphore.
const maxSlots = 1024

func LockCommand(c *command.Console) *cli.Command {
	return command.NewParent(c, "lock", "list, take and free locks", "Works on the permits of locks and semaphores.",
		lockListCommand(c), lockShowCommand(c), lockAcquireCommand(c), lockRenewCommand(c), lockReleaseCommand(c))
}

func lockListCommand(c *command.Console) *cli.Command {
	r := New(c, "lock list", "", "list the permits that are held",
		"Lists the live permits of all locks. Exits with 6 if there are none."+permitColumns.Help("Columns"))
	var prefix string
	r.StringFlag(&prefix, "prefix", "list only the locks whose names begin with this")
	return r.listAction(0, func(n int) int {
		rows, err := collect(r, n, r.KeyPages(client.LockNamespace, prefix))
		return printList(r, "permits are held", permitColumns, holdersOf(rows), err, permitCells)
	})
}

func holdersOf(rows []client.KVRow) (holders []client.LockHolder) {
	for _, row := range rows {
		if h, ok := holderOf(row); ok {
			holders = append(holders, h)
		}
	}
	return holders
}

// holderOf reads the row of a permit (L6, L12). ok is false for any other row of its namespace.
func holderOf(row client.KVRow) (h client.LockHolder, ok bool) {
	name, number, _ := strings.Cut(row.Key, "#")
	slot, err := strconv.Atoi(number)
	var value struct{ Owner, Since string }
	_ = json.Unmarshal(row.Value, &value) //nolint:errcheck // any other value is a permit without an owner
	return client.LockHolder{
		Permit: client.Permit{Name: name, Slot: slot, Owner: value.Owner, Token: row.Version},
		Since:  cmp.Or(value.Since, row.UpdatedAt), RenewedAt: row.UpdatedAt, ExpiresAt: row.ExpiresAt,
	}, err == nil && slot >= 0 && slot < maxSlots && strconv.Itoa(slot) == number
}

func lockShowCommand(c *command.Console) *cli.Command {
	r := New(c, "lock show", "NAME", "show who holds a lock",
		"Lists the live permits of one lock. Exits with 6 if it is free."+permitColumns.Help("Columns"))
	return r.Action(1, 1, func() int {
		holders, err := r.readHolders(r.Arg(0))
		return printList(r, fmt.Sprintf("permit of lock %q is held", r.Arg(0)), permitColumns, holders, err, permitCells)
	})
}

// readHolders is LockHolders through the routes that the role read-only may use.
func (r *Remote) readHolders(name string) ([]client.LockHolder, error) {
	if name == "" || strings.Contains(name, "#") {
		return nil, fmt.Errorf("%q is not the name of a lock, which is not empty and has no #", name)
	}
	// The listing omits a lock that the token may not use, so it would seem free. A read is refused.
	if _, err := r.readKey(client.LockNamespace, name+"#0"); err != nil {
		return nil, err
	}
	rows, err := collect(r, math.MaxInt32, r.KeyPages(client.LockNamespace, name+"#"))
	holders := holdersOf(rows)
	slices.SortFunc(holders, func(a, b client.LockHolder) int { return cmp.Compare(a.Slot, b.Slot) })
	return holders, err
}

func lockAcquireCommand(c *command.Console) *cli.Command {
	r := New(c, "lock acquire", "NAME", "take a permit of a lock",
		`Takes a permit for -ttl, and prints its token. It does not wait, and exits with 1 if
no permit is free. If -owner holds one already, it prints that one, whose expiry
stays as it is.`)
	lock := client.Lock{Limit: 1}
	checkTTL := r.permitTTLFlag(&lock.TTL)
	r.StringFlag(&lock.Owner, "owner", "name of the holder; give each holder its own")
	r.IntFlag(&lock.Limit, "limit", "number of permits, for a semaphore")
	return r.Action(1, 1, func() int {
		err := cmp.Or(checkTTL(), r.NotEmpty("owner"), command.InRange("limit", lock.Limit, 1, maxSlots))
		if err != nil {
			return r.UsageError(err)
		}
		lock.Name = r.Arg(0)
		p, err := Request(r, r.AcquireLock, lock)
		if err == nil && p.Already {
			return r.Result(p, "already held: %s; its expiry is unchanged, and lock renew extends it", describePermit(p))
		}
		return r.permitResult("acquired", p, err)
	})
}

func lockRenewCommand(c *command.Console) *cli.Command {
	r := New(c, "lock renew", "NAME TOKEN", "extend a permit",
		`Makes a permit last for -ttl from now, and prints its new token. The old token is
then worthless. Exits with 1 if the permit has ended.`)
	var p client.Permit
	var ttl time.Duration
	checkTTL := r.permitTTLFlag(&ttl)
	r.IntFlag(&p.Slot, "slot", "slot of the permit, for a semaphore")
	return r.Action(2, 2, func() int {
		if err := cmp.Or(checkTTL(), r.readPermit(&p)); err != nil {
			return r.UsageError(err)
		}
		renewed, err := Read(r, func(ctx context.Context) (client.Permit, error) { return r.RenewLock(ctx, p, ttl) })
		return r.permitResult("renewed", renewed, err)
	})
}

func lockReleaseCommand(c *command.Console) *cli.Command {
	r := New(c, "lock release", "NAME [TOKEN]", "free a permit",
		`Frees the permit that has TOKEN. Exits with 1 if it has ended.

With -force instead of TOKEN it frees the permit of whoever holds it. That holder is
not told, and may go on working. The command then shows what it would do and asks.
Without a terminal it needs -yes.`)
	var p client.Permit
	var force bool
	r.IntFlag(&p.Slot, "slot", "slot of the permit, for a semaphore")
	r.BoolFlag(&force, "force", "free the permit without its token")
	g := r.guard()
	return r.Action(1, 2, func() int {
		if force == (len(r.Args) == 2) {
			return r.UsageError(errors.New("give either TOKEN or -force"))
		}
		if err := r.readPermit(&p); err != nil {
			return r.UsageError(err)
		}
		g.yes = g.yes || !force // a holder needs no warning about its own permit
		return r.releasePermit(g, p)
	})
}

// releasePermit frees p, or whichever permit is in its slot if it has no token. That is then
// released by its token too, so that only the permit that the user has seen can end.
func (r *Remote) releasePermit(g *guard, p client.Permit) int {
	holders, err := Request(r, r.LockHolders, p.Name)
	if err != nil {
		return r.Failed(err)
	}
	i := slices.IndexFunc(holders, func(h client.LockHolder) bool { return h.Slot == p.Slot })
	if i < 0 {
		return r.Failed(fmt.Errorf("slot %d of lock %q is not held", p.Slot, p.Name))
	}
	held := holders[i].Permit
	if p.Token != 0 && p.Token != held.Token {
		return r.permitResult("released", p, client.ErrPermitLost)
	}
	preview := map[string]any{"name": held.Name, "slot": held.Slot, "owner": held.Owner, "token": held.Token, "dryRun": true}
	return g.run("release "+describePermit(held), preview, func() int {
		_, err := Read(r, func(ctx context.Context) (struct{}, error) { return struct{}{}, r.ReleaseLock(ctx, held) })
		return r.permitResult("released", held, err)
	})
}

// permitTTLFlag adds -ttl, and returns the function that checks it.
func (r *Remote) permitTTLFlag(ttl *time.Duration) (check func() error) {
	var seconds int
	r.SecondsFlag(&seconds, "ttl", "hold the permit for these `SECONDS`, or a span such as 5m; required")
	return func() error {
		*ttl = time.Duration(seconds) * time.Second
		if !r.Spec.IsSet("ttl") {
			return errors.New("-ttl is required, because every permit expires")
		}
		return command.InRange("ttl", seconds, 1, math.MaxInt32)
	}
}

// readPermit completes p from the arguments.
func (r *Remote) readPermit(p *client.Permit) (err error) {
	p.Name = r.Arg(0)
	if len(r.Args) > 1 {
		if p.Token, err = strconv.ParseInt(r.Arg(1), 10, 64); err != nil || p.Token < 1 {
			return fmt.Errorf("%q is not a token, which is a whole number above 0", r.Arg(1))
		}
	}
	return command.InRange("slot", p.Slot, 0, maxSlots-1)
}

func (r *Remote) permitResult(verb string, p client.Permit, err error) int {
	if err != nil {
		return r.Failed(fmt.Errorf("%q was not %s: %w", r.Arg(0), verb, err))
	}
	return r.Result(p, "%s %s", verb, describePermit(p))
}

func describePermit(p client.Permit) string {
	text := fmt.Sprintf("slot %d of lock %q with token %d", p.Slot, p.Name, p.Token)
	if p.Owner != "" {
		text += fmt.Sprintf(" and owner %q", p.Owner)
	}
	return text
}
