package consume

import (
	"queend"
	"queend/internal/state"
)

// A pop stops before a message that no key decrypts, and treats its partition as unreadable (R101). That logs nothing,
// so a start with the key finds all as it was.

// keyPause is how long pops skip such a partition, unless it changes. It is long, because keys change only with a
// restart, and a million partitions may be affected.
const keyPause = 5 * state.Minute

// decryptable returns how many of a candidate's messages come before the first that no key decrypts.
func (oc *orderedClaim) decryptable(c *candidate) int {
	encrypts := c.partition.Queue.Options.EncryptionEnabled
	for i := range c.msgs {
		if oc.svc.engine.Undecryptable(encrypts, &c.msgs[i]) {
			return i
		}
	}
	return len(c.msgs)
}

// holdBack is the verdict on a candidate whose next message no key decrypts.
func (cl *popClaim) holdBack(c *candidate, at queend.Offset) popVerdict {
	c.msgs = nil
	markDamaged(c.group, c.partition, cl.svc.engine.MessageKeyRefusal(c.partition.Queue.Name, c.partition.Name, at))
	cl.svc.delivery.Arm(c.partition, c.group, cl.svc.engine.Now()+keyPause)
	cl.pop.picker.holdBack(c.partition)
	return popVerdict{action: actionDrop}
}
