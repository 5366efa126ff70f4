//go:build !linux || portable

package platform

import (
	"fmt"
	"os"
)

var errNotLinux = fmt.Errorf("%w by this build, only by the one for Linux", ErrNoDirect)

// DirectBuffer returns an error that wraps [ErrNoDirect].
func DirectBuffer() (buffer []byte, free func(), err error) { return nil, nil, errNotLinux }

// SetDirect returns an error that wraps [ErrNoDirect].
func SetDirect(*os.File) error { return errNotLinux }

// WriteDirect returns an error that wraps [ErrNoDirect].
func WriteDirect(*os.File, []byte, int64) error { return errNotLinux }
