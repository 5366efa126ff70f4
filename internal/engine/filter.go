package engine

import (
	"cmp"

	"queend/internal/queue/where"
	"queend/segment"
)

// ParseFilter reads a filter in either form. It returns nil if there are no conditions, and a *Refusal for a mistake.
func (e *Engine) ParseFilter(text string) (*where.Filter, error) {
	if text == "" {
		return nil, nil
	}
	limits := e.Config.Where
	f, err := where.Parse(text, where.Limits{Conditions: cmp.Or(limits.Conditions, 16), In: cmp.Or(limits.In, 64)})
	if err != nil {
		return nil, Refuse(CodeBadWhere, "invalid filter: "+err.Error())
	}
	return f, nil
}

// Matches reports whether a stored message of a partition matches a filter (W13). One that no key decrypts does, because
// a wrong key would otherwise make a group pass it for good. The caller must not hold the lock.
func (e *Engine) Matches(f *where.Filter, queue, partition string, m *segment.Message) bool {
	payload, decrypted := e.Keys.Decrypt(m.Payload)
	if !decrypted && m.Encrypted && !m.Gone { // also a replayed dead letter, unlike encryption.EncryptedByBroker
		return true
	}
	return f.Matches(&where.Message{Queue: queue, Partition: partition, TxnID: m.TxnID, Headers: m.Headers, Payload: payload})
}
