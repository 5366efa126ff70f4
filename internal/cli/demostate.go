package cli

import (
	"context"
	"errors"
	"fmt"
	"time"
)

// operation is an element of a call to the timer, key-value or lock route.
type operation = map[string]any

const (
	reminderDelay = 7 * 24 * time.Hour
	counterTTL    = 48 * time.Hour
	permitTTL     = 5 * time.Minute
)

func (s *shop) operate(ctx context.Context, route string, op operation) error {
	_, err := s.client.Call(ctx, "POST", "/api/v1/"+route, nil, []operation{op})
	return err
}

// scheduleNewsletter sets a recurring timer.
func scheduleNewsletter(ctx context.Context, s *shop) error {
	return s.operate(ctx, "timers", operation{
		"op": "schedule", "queue": "emails", "partition": "campaigns", "timerKey": "newsletter", "txn": "newsletter",
		"cron": "0 9 * * MON", "timeZone": "Europe/Berlin", "payload": []byte(`{"template":"newsletter"}`),
	})
}

// keepState counts new orders by the hour, postpones the reminder for a customer who has just ordered,
// and takes the lock of the export job whenever it is free.
func (s *shop) keepState(ctx context.Context, orders int, customer string) error {
	return errors.Join(
		s.operate(ctx, "kv", operation{
			"op": "incr", "ns": "sales", "key": s.now.UTC().Format("orders/2006-01-02T15h"), "delta": orders, "ttlSeconds": counterTTL.Seconds(),
		}),
		s.operate(ctx, "timers", operation{
			"op": "schedule", "queue": "emails", "partition": customer, "timerKey": "remind-" + customer, "txn": fmt.Sprint("reminder-", s.orders),
			"delayMs": reminderDelay.Milliseconds(), "payload": fmt.Appendf(nil, `{"template":"come-back","to":"%s@example.com"}`, customer),
		}),
		s.operate(ctx, "locks", operation{"op": "acquire", "name": "sales-export", "owner": "exporter-1", "ttlSeconds": permitTTL.Seconds()}),
	)
}
