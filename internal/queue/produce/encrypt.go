package produce

import (
	"iter"

	"queend"
	"queend/internal/disk/encryption"
	"queend/internal/engine"
)

// Envelopes holds the encrypted payloads of the items of a request.
type Envelopes map[*PushItem][]byte

// EncryptAhead encrypts the payloads of the items whose queues require it, so that a plan need not
// do that under the state lock. The plan still decides: it ignores an envelope that is no longer
// required, and itself encrypts an item that has none. The caller must not hold the lock.
func (svc *Service) EncryptAhead(
	job engine.TaskKind, tenant queend.ID, items iter.Seq[*PushItem],
) (envelopes Envelopes) {
	if !svc.engine.Keys.HasKey {
		return nil
	}
	encrypts := map[string]bool{}
	var queue string
	var required, known bool
	for it := range items {
		if !known || it.Queue != queue { // a binary body can give one long name to very many items
			queue = it.Queue
			if required, known = encrypts[queue]; !known {
				svc.engine.LockedFor(job, func() { required = svc.state.Encrypts(tenant, queue) })
				known = true
				encrypts[queue] = required
			}
		}
		if !required || it.encrypted {
			continue
		}
		if envelopes == nil {
			envelopes = Envelopes{}
		}
		// On error the plan retries and fails the item.
		if stored, err := svc.engine.Keys.Encrypt(it.Payload); err == nil {
			envelopes[it] = stored
		}
	}
	return envelopes
}

// Encrypts is State.Encrypts for a caller that does not hold the lock.
func (svc *Service) Encrypts(tenant queend.ID, queue string) (required bool) {
	svc.engine.Locked(func() { required = svc.state.Encrypts(tenant, queue) })
	return required
}

// EncryptItems is EncryptAhead for a slice. It costs a broker without a key no allocation.
func (svc *Service) EncryptItems(tenant queend.ID, items []PushItem) Envelopes {
	return svc.encryptItems(engine.Request, tenant, items)
}

func (svc *Service) encryptItems(job engine.TaskKind, tenant queend.ID, items []PushItem) Envelopes {
	if !svc.engine.Keys.HasKey {
		return nil
	}
	return svc.EncryptAhead(job, tenant, func(yield func(*PushItem) bool) {
		for i := range items {
			if !yield(&items[i]) {
				return
			}
		}
	})
}

// Protect returns a payload as it is stored, encrypted if its queue requires that (R100). envelope
// is its encrypted form, if that is known already. If reason is set, the payload must not be stored.
func (svc *Service) Protect(encrypts bool, payload, envelope []byte) (stored []byte, encrypted bool, reason string) {
	switch {
	case !encrypts || svc.engine.Keys.AllowsPlaintext():
		return payload, false, ""
	case envelope != nil:
		return envelope, true, ""
	case !svc.engine.Keys.HasKey:
		return nil, false, reasonNoKey
	}
	stored, err := svc.engine.Keys.Encrypt(payload)
	if err != nil {
		return nil, false, reasonEncryptionFailed
	}
	return stored, true, ""
}

// ProtectValue is Protect for a value that has no flag beside it, such as the result of a job.
func (svc *Service) ProtectValue(encrypts bool, value, envelope []byte) (stored []byte, encrypted bool, reason string) {
	stored, encrypted, reason = svc.Protect(encrypts, value, envelope)
	if encrypted {
		stored = encryption.Mark(stored)
	}
	return stored, encrypted, reason
}
