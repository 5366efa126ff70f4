package platform

import "errors"

// ErrNoDirect means that the operating system or the file system cannot do direct I/O.
var ErrNoDirect = errors.New("direct I/O is not supported")
