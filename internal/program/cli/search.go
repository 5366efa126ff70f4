package cli

import (
	"cmp"
	"math"
	"strings"

	"github.com/urfave/cli/v3"

	"queend/client"
)

func searchCommand(c *console) *cli.Command {
	r := c.newRemote("search", "QUEUE", "find messages by id, header or content",
		`Finds the stored messages that match all flags, newest first, without claiming them.
It goes on until it has found -n or has examined the whole queue. Exits with 6 if
there are none.`+timeHelp+peekColumns.help("Columns"))
	var s client.Search
	n := 20
	r.stringFlag(&s.TransactionID, "id", "the message has this transaction `ID`")
	r.stringFlag(&s.Header, "header", "it has the header `NAME[=VALUE]`")
	r.stringFlag(&s.Contains, "contains", "its payload contains this `TEXT`")
	r.stringFlag(&s.Partition, "partition", "it is in this partition")
	r.stringFlag(&s.Status, "status", "it is pending, processing, completed or dead_letter")
	r.stringFlag(&s.Group, "group", "determine the status for this group alone")
	r.timeFlag(&s.From, "from", "it was pushed at or after this `TIME`")
	r.timeFlag(&s.To, "to", "it was pushed before this `TIME`")
	r.intFlag(&n, "n", "maximum number of messages")
	return r.action(1, 1, func() int {
		err := cmp.Or(inRange("n", n, 1, math.MaxInt32), oneOf("status", s.Status, messageStatuses...),
			r.notEmpty("id", "header", "contains", "partition", "status", "group"))
		if err != nil {
			return r.usageError(err)
		}
		// push writes a header as NAME=VALUE, and the route as NAME:VALUE. Both work here.
		if i := strings.IndexAny(s.Header, "=:"); i >= 0 {
			s.Header = s.Header[:i] + ":" + s.Header[i+1:]
		}
		s.Queue = r.arg(0)
		messages, err := collect(r, n, func(after string, limit int) ([]client.Message, string, error) {
			s.After, s.Limit = after, limit
			page, err := request(r, r.Search, s)
			return page.Messages, page.NextAfter, err
		})
		if err != nil {
			return r.failed(r.nameMissingGroup(client.Subscription{Queue: s.Queue, Group: s.Group}, err))
		}
		if len(messages) == 0 {
			r.explainEmpty("matching messages", s.Queue, s.Partition)
		}
		return r.printMessages(messages, peekColumns, statusCell)
	})
}
