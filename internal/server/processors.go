package server

import (
	"os"
	"runtime"
)

// The broker raises GOMAXPROCS above the number of CPUs. The commit, a flush and an event loop each keep one of the
// runtime's processors while they block in a system call. Without spare ones, a goroutine that returns from the disk
// can wait 10 ms for a flush to be preempted, whereas the kernel switches threads within 1 ms.
//
// But the garbage collector marks on every idle processor, and these threads take the CPUs from the event loop. A
// broker whose collections are long therefore keeps only one spare. So does one under a CPU quota, which the extra
// threads would exhaust by really running in parallel.
const (
	mostSpares   = 3
	fewestSpares = 1

	// longCollection is the memory with pointers, in bytes, from which marking takes tens of milliseconds.
	longCollection = 32 << 20
)

// addProcessors sets GOMAXPROCS until the process ends, unless the operator has done so.
func addProcessors() {
	switch cpus := runtime.GOMAXPROCS(0); {
	case os.Getenv("GOMAXPROCS") != "":
	case cpus < runtime.NumCPU():
		runtime.GOMAXPROCS(cpus + fewestSpares)
	default:
		runtime.GOMAXPROCS(cpus + mostSpares)
		go followCollections(cpus)
	}
}

func followCollections(cpus int) {
	collections := make(chan struct{}, 1)
	notifyCollections(collections)
	spares := mostSpares
	for range collections {
		spares = sparesAfter(readHeap(), spares)
		runtime.GOMAXPROCS(cpus + spares)
	}
}

// sparesAfter returns the number of spare processors after a collection. It keeps the current one near the
// threshold, because each change stops the world for a moment.
func sparesAfter(h heapStats, current int) int {
	switch {
	case h.scanned >= longCollection:
		return fewestSpares
	case h.scanned < longCollection/2:
		return mostSpares
	}
	return current
}
