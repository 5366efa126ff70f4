package cli

import (
	"context"
	"fmt"
	"math"
	"math/rand/v2"
	"time"

	"queend/client"
)

// queues lists the queues of the shop. The retry limit of orders is so high that its stuck message
// waits for the user instead of becoming a dead letter.
var queues = []struct {
	name       string
	retryLimit int
}{{"orders", 10_000}, {"payments", 3}, {"shipments", 3}, {"emails", 3}, {"webhooks", 3}, {"inventory", 3}}

const (
	ordersPerSecond = 3.2 // on average; each leads to one message in every other queue
	firstCustomer   = 1001
	customers       = 60
	stuckCustomer   = 1042
	// firstOrderID is beyond 2^53, where a JavaScript number would lose digits.
	firstOrderID = 7_341_902_558_120_345_601
)

// shop is the state of the pipeline. Only one goroutine uses it.
type shop struct {
	client      *client.Client
	random      *rand.Rand
	opened, now time.Time
	orders      int64   // placed so far
	images      int     // uploaded so far
	due         float64 // the fraction of an order that the last step left over
	exports     int     // requested so far
	nextExport  time.Time

	unlucky bool              // some new messages are doomed
	doomed  map[string]string // errors by transaction id; a replay has a new id, and so succeeds
	absent  string            // the group whose workers have stopped
	held    []batch           // what the workers are working on
}

func newShop(c *client.Client, opened time.Time) *shop {
	return &shop{client: c, random: rand.New(rand.NewPCG(1, 2)), opened: opened, doomed: map[string]string{}}
}

// produce places the orders of one step, and uploads an image. The rate of orders swells and ebbs, and business
// picks up during the first hour, which leaves fewer messages to play before the demo is ready.
func (s *shop) produce(ctx context.Context, step time.Duration) error {
	minutes := s.now.Sub(s.opened).Minutes()
	busy := 0.4 + 0.6*math.Pow(min(minutes/past.Minutes(), 1), 2)
	s.due += step.Seconds() * ordersPerSecond * busy * (0.9 + 0.2*s.random.Float64() + 0.15*math.Sin(minutes/4) + 0.08*math.Sin(minutes*1.3))
	if err := s.upload(ctx, smallSellers[s.images%len(smallSellers)], 1); err != nil {
		return err
	}
	var items []client.Item
	for ; s.due >= 1; s.due-- {
		items = append(items, s.newOrder(firstCustomer+s.random.IntN(customers), fmt.Sprint(10115+s.random.IntN(80000))))
	}
	if err := s.push(ctx, items); err != nil || len(items) == 0 {
		return err
	}
	return s.keepState(ctx, len(items), items[0].Partition)
}

func (s *shop) push(ctx context.Context, items []client.Item) error {
	if len(items) == 0 {
		return nil
	}
	// Nothing depends on the results, and decoding them would slow the past down.
	_, err := s.client.Call(ctx, "POST", "/api/v1/push", nil, map[string]any{"items": items})
	return err
}

// order has what the workers read of a payload. Every queue's payloads begin with these members.
type order struct {
	ID       int64  `json:"orderId"`
	Customer string `json:"customerId"`
	Cents    int    `json:"totalCents"`
	ShipTo   *struct {
		PostalCode string `json:"postalCode"`
	} `json:"shipTo"`
}

// number is the short name of an order.
func (o *order) number() int64 { return o.ID - firstOrderID + 100_000 }

func (o *order) pick(choices ...string) string { return choices[uint64(o.ID)%uint64(len(choices))] }

func (o *order) sku() string { return fmt.Sprint("sku-", 2001+o.Cents%40) }

// item returns a message about an order. more has the further members of its payload.
func (o *order) item(queue, partition, event, source, more string) client.Item {
	return client.Item{
		Queue: queue, Partition: partition, TransactionID: fmt.Sprint(event, "-", o.number()),
		Payload: fmt.Appendf(nil, `{"orderId":%d,"customerId":%q,"totalCents":%d,%s}`, o.ID, o.Customer, o.Cents, more),
		Headers: map[string]string{"source": source, "correlation-id": fmt.Sprint("order-", o.number())},
	}
}

func (s *shop) newOrder(customer int, postalCode string) client.Item {
	s.orders++
	quantity := 1 + s.random.IntN(3)
	o := order{ID: firstOrderID + s.orders, Customer: fmt.Sprint("customer-", customer), Cents: quantity * (499 + s.random.IntN(9000))}
	return o.item("orders", o.Customer, "order", o.pick("web", "web", "ios", "android", "web"), fmt.Sprintf(
		`"currency":"EUR","items":[{"sku":%q,"quantity":%d}],"shipTo":{"country":"DE","postalCode":%q},"placedAt":%q`,
		o.sku(), quantity, postalCode, s.now.UTC().Format(time.RFC3339)))
}

func payment(o *order) client.Item {
	return o.item("payments", o.Customer, "payment", "billing", fmt.Sprintf(`"method":%q,"captured":true`, o.pick("card", "card", "sepa", "wallet")))
}

func shipment(o *order) client.Item {
	return o.item("shipments", "warehouse-"+o.pick("north", "south", "east", "west"), "shipment", "fulfilment",
		fmt.Sprintf(`"service":%q,"weightGrams":%d`, o.pick("standard", "standard", "express"), 150+o.Cents%2400))
}

func reservation(o *order) client.Item {
	return o.item("inventory", o.sku(), "reservation", "fulfilment", fmt.Sprintf(`"sku":%q,"inStock":%d`, o.sku(), 20+o.Cents%480))
}

func receipt(o *order) client.Item {
	return o.item("emails", o.Customer, "receipt", "ledger", fmt.Sprintf(`"template":"receipt","to":"%s@example.com"`, o.Customer))
}

func webhook(o *order) client.Item {
	partner := fmt.Sprint("partner-", 1+o.Cents%8)
	return o.item("webhooks", partner, "webhook", "tracking", fmt.Sprintf(`"event":"order.shipped","url":"https://%s.example.com/hooks"`, partner))
}

// mishaps give every n-th order's message in a queue an error that lasts until it is a dead letter.
var mishaps = []struct {
	queue string
	every int64
	error string
}{
	{"payments", 460, "ledger: deadlock detected while updating account balance (SQLSTATE 40P01)"},
	{"emails", 430, "smtp: 451 4.7.1 rate limit exceeded, try again later"},
	{"emails", 1291, `template "receipt": translation not found for locale de-AT`},
	{"webhooks", 710, "POST /hooks: 503 Service Unavailable"},
}

// doom decides whether a new message will fail.
func (s *shop) doom(o *order, item *client.Item) {
	for _, m := range mishaps {
		if s.unlucky && m.queue == item.Queue && o.number()%m.every == 0 {
			s.doomed[item.TransactionID] = m.error
		}
	}
}
