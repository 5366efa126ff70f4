package sqs

import "strconv"

// Both kinds of encryption are the option encryptionEnabled, with the broker's key. A queue shows at most one of them
// (SQ48). The result of a request does not depend on the order in which it names the two.
var (
	managedEncryption = &queueAttribute{
		name: "SqsManagedSseEnabled", words: booleans,
		get: func(q queue) string {
			return strconv.FormatBool(q.Options.EncryptionEnabled && q.value(kmsKey) == "")
		},
		set: func(e *queueEdit, value string) {
			if value == "true" {
				e.annotate(kmsAnnotation, "")
			}
			e.toggle("encryptionEnabled", value == "true" || e.QueueEdit.Annotations[kmsAnnotation] != "")
		},
	}
	kmsKey = &queueAttribute{
		name: "KmsMasterKeyId",
		get: func(q queue) string {
			if !q.Options.EncryptionEnabled {
				return ""
			}
			return q.Annotations[kmsAnnotation]
		},
		set: func(e *queueEdit, value string) {
			// Removing a key that is not there must leave the other kind of encryption on.
			if value != "" || e.QueueEdit.Annotations[kmsAnnotation] != "" {
				e.toggle("encryptionEnabled", value != "")
			}
			e.annotate(kmsAnnotation, value)
		},
	}
)

const kmsAnnotation = ownPrefix + "kmsKey"

// checkEncryption refuses attributes that ask for an encryption which the queue would not have.
func (c *call) checkEncryption(all []assignment) error {
	var asked *queueAttribute
	for _, a := range all {
		namesKey := a.queueAttribute == kmsKey && a.value != ""
		if !namesKey && a != (assignment{managedEncryption, "true"}) {
			continue
		}
		if asked != nil && asked != a.queueAttribute {
			return invalidAttributeName.with("A queue can have either KmsMasterKeyId or SqsManagedSseEnabled.")
		}
		asked = a.queueAttribute
	}
	if asked != nil && !c.Broker.Engine.Keys.HasKey {
		return asked.invalid("The broker has no key (QUEEN_ENCRYPTION_KEY).")
	}
	return nil
}
