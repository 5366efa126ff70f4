package cli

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
)

var permitColumns = columns{
	{"LOCK", "the name of the lock"},
	{"SLOT", "which permit of a semaphore it is"},
	{"OWNER", "the name that its holder gave"},
	{"TOKEN", "for lock renew and lock release; changes with every renewal"},
	{"HELD", "how long ago it was acquired"},
	{"LEFT", "the time until it expires, unless it is renewed"},
}

func permitCells(h *client.LockHolder) []any {
	return []any{h.Name, h.Slot, styled{cyan, orDash(h.Owner)}, h.Token, timeSince(h.Since), timeUntil(h.ExpiresAt)}
}

// maxSlots is the largest number of permits of a semaphore.
const maxSlots = 1024

func lockCommand(c *console) *cli.Command {
	return c.newParent("lock", "list, take and free locks", "Works on the permits of locks and semaphores.",
		lockListCommand(c), lockShowCommand(c), lockAcquireCommand(c), lockRenewCommand(c), lockReleaseCommand(c))
}

func lockListCommand(c *console) *cli.Command {
	r := c.newRemote("lock list", "", "list the permits that are held",
		"Lists the live permits of all locks. Exits with 6 if there are none."+permitColumns.help("Columns"))
	var prefix string
	r.stringFlag(&prefix, "prefix", "list only the locks whose names begin with this")
	return r.listAction(0, func(n int) int {
		rows, err := collect(r, n, r.keyPages(client.LockNamespace, prefix))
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

func lockShowCommand(c *console) *cli.Command {
	r := c.newRemote("lock show", "NAME", "show who holds a lock",
		"Lists the live permits of one lock. Exits with 6 if it is free."+permitColumns.help("Columns"))
	return r.action(1, 1, func() int {
		holders, err := r.readHolders(r.arg(0))
		return printList(r, fmt.Sprintf("permit of lock %q is held", r.arg(0)), permitColumns, holders, err, permitCells)
	})
}

// readHolders is LockHolders through the routes that the role read-only may use.
func (r *remote) readHolders(name string) ([]client.LockHolder, error) {
	if name == "" || strings.Contains(name, "#") {
		return nil, fmt.Errorf("%q is not the name of a lock, which is not empty and has no #", name)
	}
	// The listing omits a lock that the token may not use, so it would seem free. A read is refused.
	if _, err := r.readKey(client.LockNamespace, name+"#0"); err != nil {
		return nil, err
	}
	rows, err := collect(r, math.MaxInt32, r.keyPages(client.LockNamespace, name+"#"))
	holders := holdersOf(rows)
	slices.SortFunc(holders, func(a, b client.LockHolder) int { return cmp.Compare(a.Slot, b.Slot) })
	return holders, err
}

func lockAcquireCommand(c *console) *cli.Command {
	r := c.newRemote("lock acquire", "NAME", "take a permit of a lock",
		`Takes a permit for -ttl, and prints its token. It does not wait, and exits with 1 if
no permit is free. If -owner holds one already, it prints that one, whose expiry
stays as it is.`)
	lock := client.Lock{Limit: 1}
	checkTTL := r.permitTTLFlag(&lock.TTL)
	r.stringFlag(&lock.Owner, "owner", "name of the holder; give each holder its own")
	r.intFlag(&lock.Limit, "limit", "number of permits, for a semaphore")
	return r.action(1, 1, func() int {
		if err := cmp.Or(checkTTL(), r.notEmpty("owner"), inRange("limit", lock.Limit, 1, maxSlots)); err != nil {
			return r.usageError(err)
		}
		lock.Name = r.arg(0)
		p, err := request(r, r.AcquireLock, lock)
		if err == nil && p.Already {
			return r.result(p, "already held: %s; its expiry is unchanged, and lock renew extends it", describePermit(p))
		}
		return r.permitResult("acquired", p, err)
	})
}

func lockRenewCommand(c *console) *cli.Command {
	r := c.newRemote("lock renew", "NAME TOKEN", "extend a permit",
		`Makes a permit last for -ttl from now, and prints its new token. The old token is
then worthless. Exits with 1 if the permit has ended.`)
	var p client.Permit
	var ttl time.Duration
	checkTTL := r.permitTTLFlag(&ttl)
	r.intFlag(&p.Slot, "slot", "slot of the permit, for a semaphore")
	return r.action(2, 2, func() int {
		if err := cmp.Or(checkTTL(), r.readPermit(&p)); err != nil {
			return r.usageError(err)
		}
		renewed, err := read(r, func(ctx context.Context) (client.Permit, error) { return r.RenewLock(ctx, p, ttl) })
		return r.permitResult("renewed", renewed, err)
	})
}

func lockReleaseCommand(c *console) *cli.Command {
	r := c.newRemote("lock release", "NAME [TOKEN]", "free a permit",
		`Frees the permit that has TOKEN. Exits with 1 if it has ended.

With -force instead of TOKEN it frees the permit of whoever holds it. That holder is
not told, and may go on working. The command then shows what it would do and asks.
Without a terminal it needs -yes.`)
	var p client.Permit
	var force bool
	r.intFlag(&p.Slot, "slot", "slot of the permit, for a semaphore")
	r.boolFlag(&force, "force", "free the permit without its token")
	g := r.guard()
	return r.action(1, 2, func() int {
		if force == (len(r.args) == 2) {
			return r.usageError(errors.New("give either TOKEN or -force"))
		}
		if err := r.readPermit(&p); err != nil {
			return r.usageError(err)
		}
		g.yes = g.yes || !force // a holder needs no warning about its own permit
		return r.releasePermit(g, p)
	})
}

// releasePermit frees p, or whichever permit is in its slot if it has no token. That is then
// released by its token too, so that only the permit that the user has seen can end.
func (r *remote) releasePermit(g *guard, p client.Permit) int {
	holders, err := request(r, r.LockHolders, p.Name)
	if err != nil {
		return r.failed(err)
	}
	i := slices.IndexFunc(holders, func(h client.LockHolder) bool { return h.Slot == p.Slot })
	if i < 0 {
		return r.failed(fmt.Errorf("slot %d of lock %q is not held", p.Slot, p.Name))
	}
	held := holders[i].Permit
	if p.Token != 0 && p.Token != held.Token {
		return r.permitResult("released", p, client.ErrPermitLost)
	}
	preview := map[string]any{"name": held.Name, "slot": held.Slot, "owner": held.Owner, "token": held.Token, "dryRun": true}
	return g.run("release "+describePermit(held), preview, func() int {
		_, err := read(r, func(ctx context.Context) (struct{}, error) { return struct{}{}, r.ReleaseLock(ctx, held) })
		return r.permitResult("released", held, err)
	})
}

// permitTTLFlag adds -ttl, and returns the function that checks it.
func (r *remote) permitTTLFlag(ttl *time.Duration) (check func() error) {
	var seconds int
	r.secondsFlag(&seconds, "ttl", "hold the permit for these `SECONDS`, or a span such as 5m; required")
	return func() error {
		*ttl = time.Duration(seconds) * time.Second
		if !r.spec.IsSet("ttl") {
			return errors.New("-ttl is required, because every permit expires")
		}
		return inRange("ttl", seconds, 1, math.MaxInt32)
	}
}

// readPermit completes p from the arguments.
func (r *remote) readPermit(p *client.Permit) (err error) {
	p.Name = r.arg(0)
	if len(r.args) > 1 {
		if p.Token, err = strconv.ParseInt(r.arg(1), 10, 64); err != nil || p.Token < 1 {
			return fmt.Errorf("%q is not a token, which is a whole number above 0", r.arg(1))
		}
	}
	return inRange("slot", p.Slot, 0, maxSlots-1)
}

func (r *remote) permitResult(verb string, p client.Permit, err error) int {
	if err != nil {
		return r.failed(fmt.Errorf("%q was not %s: %w", r.arg(0), verb, err))
	}
	return r.result(p, "%s %s", verb, describePermit(p))
}

func describePermit(p client.Permit) string {
	text := fmt.Sprintf("slot %d of lock %q with token %d", p.Slot, p.Name, p.Token)
	if p.Owner != "" {
		text += fmt.Sprintf(" and owner %q", p.Owner)
	}
	return text
}
