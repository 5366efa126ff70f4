package peers

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"

	"queend/bench/internal/client"
	"queend/bench/internal/load"
)

// auditKeys reads back the rows that took the place of the messages of each partition.
func (q *Queend) auditKeys(ctx context.Context, partitions int, message func([]byte) error) error {
	c := client.Caller{Target: q.process.Target}
	defer c.Close()
	for partition := range partitions {
		var values []string
		for after, more := "", true; more; {
			var page struct {
				Rows      []struct{ Value json.RawMessage }
				NextAfter string
			}
			body := fmt.Appendf(nil, `{"namespace":%q,"prefix":%q,"after":%q,"limit":1000}`, q.queue, load.PartitionName(partition), after)
			if err := c.Ask(ctx, "POST", "/api/v1/resources/kv/list", body, 200, &page); err != nil {
				return err
			}
			for _, row := range page.Rows {
				values = append(values, string(row.Value))
			}
			after, more = page.NextAfter, page.NextAfter != ""
		}
		slices.Sort(values) // by sequence number, which is the first part that differs
		for _, value := range values {
			if err := message([]byte(value)); err != nil {
				return err
			}
		}
	}
	return nil
}
