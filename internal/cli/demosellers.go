package cli

import (
	"context"
	"fmt"

	"queend/client"
)

// The shop's sellers upload product images, which are jobs without an order. One large seller uploads its whole
// catalogue at once. A flow policy makes the sellers take turns, so the others do not wait behind it.
const (
	largeSeller     = "megastore"
	catalogueSize   = 1500
	largeSellerRate = 1 // images a second
)

var (
	resizing     = client.Subscription{Queue: "images", Group: "resizer"}
	smallSellers = []string{"atelier-nord", "bike-corner", "tea-house"}
)

// openImages creates the queue of images with its flow policy.
func openImages(ctx context.Context, s *shop) error {
	options := map[string]any{"retentionEnabled": true, "retentionSeconds": 4 * 3600}
	config := client.QueueConfig{Queue: resizing.Queue, Preset: "jobs", Options: options}
	if _, err := s.client.Configure(ctx, config); err != nil {
		return err
	}
	if _, err := s.client.SetFlow(ctx, resizing, client.FlowPolicy{KeySeparator: "/"}); err != nil {
		return err
	}
	limits := client.KeyLimits{Rate: client.Rate{Messages: largeSellerRate}}
	_, err := s.client.OverrideKey(ctx, resizing, largeSeller, client.KeyOverride{KeyLimits: limits})
	return err
}

func uploadCatalogue(ctx context.Context, s *shop) error {
	return s.upload(ctx, largeSeller, catalogueSize)
}

// upload pushes some images of a seller. The tilde makes them jobs, which need no order.
func (s *shop) upload(ctx context.Context, seller string, images int) error {
	items := make([]client.Item, images)
	for i := range items {
		s.images++
		items[i] = client.Item{
			Queue: resizing.Queue, Partition: seller + "/~",
			Payload: fmt.Appendf(nil, `{"seller":%q,"file":"product-%d.jpg"}`, seller, s.images),
		}
	}
	return s.push(ctx, items)
}
