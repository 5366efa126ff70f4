package consume

// spares keeps objects for reuse. A consumer that keeps up gets one message from each partition, so what a request
// allocates for a partition is a large part of the cost of a message. The zero value is empty.
type spares[T any] []*T

// maxSpares is enough for a few requests.
const maxSpares = 4 * MaxPopPartitions

// take returns a zero T.
func (s *spares[T]) take() *T {
	last := len(*s) - 1
	if last < 0 {
		return new(T)
	}
	x := (*s)[last]
	(*s)[last], *s = nil, (*s)[:last]
	return x
}

// put takes an object that nothing uses any more.
func (s *spares[T]) put(x *T) {
	if len(*s) < maxSpares {
		var zero T
		*x, *s = zero, append(*s, x)
	}
}
