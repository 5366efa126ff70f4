// Package fusedisk gives tests disks whose power can be cut. It needs Linux, root and /dev/fuse.
//
// A [Disk] is an in-memory file system that records every change and every sync as a step, and that
// can delay, hang or fail them. A [Mount] shows disks to other processes. A [State] replays the steps, and
// builds images of what a real disk could hold after a power cut.
//
// The process that serves a mount must never open a file on it. If it does, it hangs on exit and
// cannot be killed.
package fusedisk
