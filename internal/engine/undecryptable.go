package engine

import (
	"errors"
	"fmt"

	"queend"
	"queend/internal/disk/encryption"
	"queend/internal/state"
	"queend/segment"
)

// Undecryptable reports whether the broker has encrypted a message with a key that it lacks. Nobody may
// consume such a message, because its worker would complete it without doing the work (R101). A replay in format 1
// can have the flag on a client's own envelope, so it counts only in a queue that encrypts.
func (e *Engine) Undecryptable(queueEncrypts bool, m *segment.Message) bool {
	if !m.Encrypted || m.Gone {
		return false
	}
	byBroker := encryption.EncryptedByBroker(m) || queueEncrypts
	return byBroker && !e.Keys.CanDecrypt(m.Payload)
}

// KeyRefusal refuses a request that needs data which no key decrypts, and reports that in /health.
func (e *Engine) KeyRefusal(what string) error {
	e.Keys.NoteUndecryptable(what)
	return Refuse(CodeUndecryptable, fmt.Sprintf("%s is held back, because %v", what, e.Keys.KeyError()))
}

// MessageKeyRefusal is KeyRefusal for a message.
func (e *Engine) MessageKeyRefusal(queue, partition string, at queend.Offset) error {
	partition, _ = state.BaseName(partition)
	return e.KeyRefusal(fmt.Sprintf("offset %d of partition %q of queue %q", at, partition, queue))
}

// IsKeyRefusal reports whether err is a result of KeyRefusal.
func IsKeyRefusal(err error) bool {
	refusal, is := errors.AsType[*Refusal](err)
	return is && refusal.Code == CodeUndecryptable
}
