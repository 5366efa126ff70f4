package produce

import "queend"

// SetMessageID makes a push store an item under an id that the client has chosen (ST29).
func SetMessageID(it *PushItem, id queend.ID) { it.id = id }

// OneRequest returns the batch of one request that has stored messages through a PushPlan.
func OneRequest(messages uint64) Batch { return Batch{Requests: 1, messages: messages} }
