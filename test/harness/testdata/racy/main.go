// Racy stands in for a broker with a data race: it races once, says so and waits to be killed.
package main

import (
	"fmt"
	"time"
)

func main() {
	n, done := 0, make(chan struct{})
	go func() {
		n++
		close(done)
	}()
	n++
	<-done
	fmt.Println("raced", n)
	time.Sleep(time.Minute)
}
