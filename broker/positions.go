package broker

import "queend/internal/consume"

// Position sets the cursor of a group in a transaction.
type Position = consume.Position
