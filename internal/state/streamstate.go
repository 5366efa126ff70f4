package state

import "strings"

// StreamSpace begins the namespaces of stream state. Each query has its own, in which the name of a row begins with the
// UUID of its partition.
const StreamSpace = "\x00state/"

// HasStreamState reports whether any query has a row for the partition. A query may keep rows for a partition outside
// its source, so this takes up to two searches for each query of the tenant that has state.
func (s *State) HasStreamState(p *Partition) bool {
	from := Key{Tenant: p.Queue.Tenant, Space: StreamSpace, Name: p.UUID.String()}
	for {
		var next Key
		for row := range s.Rows.From(from) {
			next = row.Key
			break
		}
		switch {
		case next.Tenant != from.Tenant, !strings.HasPrefix(next.Space, StreamSpace):
			return false
		case strings.HasPrefix(next.Name, from.Name):
			return true
		case next.Name < from.Name: // it is the first row of a later namespace
			from.Space = next.Space
		default:
			from.Space = next.Space + "\x01"
		}
	}
}
