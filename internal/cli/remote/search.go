package remote

import (
	"cmp"
	"math"
	"strings"

	"github.com/urfave/cli/v3"

	"queend/client"
	"queend/internal/cli/command"
)

func SearchCommand(c *command.Console) *cli.Command {
	r := New(c, "search", "QUEUE", "find messages by id, header or content",
		`Finds the stored messages that match all flags, newest first, without claiming them.
It goes on until it has found -n or has examined the whole queue. Exits with 6 if
there are none.`+statusHelp+filterHelp+command.TimeHelp+peekColumns.Help("Columns"))
	var s client.Search
	n := 20
	r.StringFlag(&s.TransactionID, "id", "the message has this transaction `ID`")
	r.StringFlag(&s.Header, "header", "it has the header `NAME[=VALUE]`")
	r.StringFlag(&s.Contains, "contains", "its payload contains this `TEXT`")
	r.filterFlag(&s.Where, "it matches this `FILTER`")
	r.StringFlag(&s.Partition, "partition", "it is in this partition, or this pool of jobs")
	r.StringFlag(&s.Status, "status", "it is pending, processing, completed or dead_letter")
	r.StringFlag(&s.Group, "group", "determine the status for this group alone")
	r.TimeFlag(&s.From, "from", "it was pushed at or after this `TIME`")
	r.TimeFlag(&s.To, "to", "it was pushed before this `TIME`")
	r.IntFlag(&n, "n", "maximum number of messages")
	return r.Action(1, 1, func() int {
		err := cmp.Or(command.InRange("n", n, 1, math.MaxInt32), command.OneOf("status", s.Status, messageStatuses...),
			r.NotEmpty("id", "header", "contains", "partition", "status", "group"))
		if err != nil {
			return r.UsageError(err)
		}
		// push writes a header as NAME=VALUE, and the route as NAME:VALUE. Both work here.
		if i := strings.IndexAny(s.Header, "=:"); i >= 0 {
			s.Header = s.Header[:i] + ":" + s.Header[i+1:]
		}
		s.Queue = r.Arg(0)
		messages, err := collect(r, n, func(after string, limit int) ([]client.Message, string, error) {
			s.After, s.Limit = after, limit
			page, err := Request(r, r.Search, s)
			return page.Messages, page.NextAfter, err
		})
		if err != nil {
			return r.Failed(r.nameMissingGroup(client.Subscription{Queue: s.Queue, Group: s.Group}, err))
		}
		if len(messages) == 0 {
			r.explainEmpty("matching messages", s.Queue, s.Partition)
		}
		return r.printMessages(messages, peekColumns, statusCell)
	})
}
