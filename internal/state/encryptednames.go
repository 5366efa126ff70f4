package state

import (
	"iter"
	"strings"

	"queend"
)

// Producers, timers and spooled pushes outlive the deletion of their queue, and create it again. If that queue was
// encrypted, a hidden row remembers its name, so that it comes back encrypted (T27). The rows of all
// tenants are in one space of the default tenant, under the name "<tenant>/<queue>".
const encryptedNamesSpace = "\x00encrypted-names"

// EncryptedName returns the key of the row that remembers a deleted queue.
func EncryptedName(q QueueKey) Key {
	return Key{Tenant: DefaultTenant, Space: encryptedNamesSpace, Name: q.Tenant.String() + "/" + q.Name}
}

// Encrypts reports whether a queue requires encryption, or will if it is created implicitly.
func (s *State) Encrypts(tenant queend.ID, name string) bool {
	if q := s.Queue(tenant, name); q != nil {
		return q.Options.EncryptionEnabled
	}
	if s.Rows.Len() == 0 || len(name) > MaxNameBytes {
		return false
	}
	_, remembered := s.Rows.Get(EncryptedName(QueueKey{tenant, name}))
	return remembered
}

// CountEncryptedNames returns how many deleted queues are remembered.
func (s *State) CountEncryptedNames() int {
	return s.Rows.Count(Key{Tenant: DefaultTenant, Space: encryptedNamesSpace})
}

// EncryptedNames yields the remembered queues whose rows have names after a name, which may be empty.
func (s *State) EncryptedNames(after string) iter.Seq[QueueKey] {
	return func(yield func(QueueKey) bool) {
		for row := range s.Rows.WithPrefix(Key{Tenant: DefaultTenant, Space: encryptedNamesSpace}, after) {
			text, name, _ := strings.Cut(row.Name, "/")
			if tenant, err := queend.ParseID(text); err == nil && !yield(QueueKey{tenant, name}) {
				return
			}
		}
	}
}
