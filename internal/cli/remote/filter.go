package remote

import (
	"context"
	"errors"
	"fmt"
	"math"

	"github.com/urfave/cli/v3"

	"queend/client"
	"queend/internal/cli/command"
	"queend/internal/queue/where"
)

// filterHelp is a paragraph for the help of the commands that take a filter.
const filterHelp = `

A FILTER is conditions on data.PATH, headers.NAME, partition, queue or transactionId,
such as "data.kind in ('paid', 'refunded') and data.total > 100".`

const groupWhereUsage = "the group's `FILTER`, which its first pop stores"

// anyFilter has no limits, because only the broker knows its own.
var anyFilter = where.Limits{Conditions: math.MaxInt, In: math.MaxInt}

func parseFilter(text string) (*where.Filter, error) {
	filter, err := where.Parse(text, anyFilter)
	if err == nil && filter == nil { // as from an unset shell variable
		err = errors.New("it has no condition")
	}
	return filter, err
}

// filterFlag adds -where.
func (r *Remote) filterFlag(p *string, usage string) {
	r.EachFlag("where", usage, func(text string) error {
		if *p != "" { // ignoring one would return what the user has filtered out
			return errors.New("it is given more than once; join the conditions with and")
		}
		*p = text
		_, err := parseFilter(text)
		return err
	})
}

func groupFilterCommand(c *command.Console) *cli.Command {
	r := New(c, "group filter", "GROUP QUEUE FILTER", "replace the filter of a group",
		`Replaces the filter that a group got with its first pop. The new one applies to all
messages that the group has not examined yet. Pops that send the old one are rejected.`+filterHelp)
	return r.Action(3, 3, func() int {
		s, filter := r.subscription(), r.Arg(2)
		if _, err := parseFilter(filter); err != nil {
			return r.UsageError(fmt.Errorf("the filter: %w", err))
		}
		_, err := Request(r, func(ctx context.Context, s client.Subscription) (struct{}, error) {
			return struct{}{}, r.SetFilter(ctx, s, filter)
		}, s)
		if err != nil {
			return r.Failed(r.nameMissingGroup(s, err))
		}
		return r.Result(map[string]string{"group": s.Group, "queue": s.Queue, "where": filter},
			"group %q has the new filter on queue %q", s.Group, s.Queue)
	})
}
