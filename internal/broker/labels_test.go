package broker

import (
	"fmt"
	"testing"

	"queend/internal/queue/consume"
)

func TestR46_TheEarlierOfTwoStartsAppliesToANewQueue(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	discover := func(namespace, task, from string) *popped {
		return &popped{r, r.popReq(func(q *consume.PopRequest) {
			q.Discovery, q.Namespace, q.Task, q.Group, q.From, q.AutoAck = true, namespace, task, "g", from, true
		})}
	}
	discover("", "mail", "2100-01-01T00:00:00Z").want("")
	discover("shop", "", "").want("")
	for i := range 100 { // the labels are in a map
		r.pushTo(fmt.Sprint("shop.mail.", i), "p", "m")
		discover("shop", "", "").want("m")
	}
}
