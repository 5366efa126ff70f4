//go:build darwin || freebsd || (linux && (portable || race))

package platform

import "syscall"

// ReadSocket and WriteSocket use package syscall, as package net does, because the race detector
// orders a write before the read that receives it only if both go through the same package.

// ReadSocket reads from a non-blocking socket. The error is a bare error number, such as EAGAIN.
func ReadSocket(fd int, b []byte) (int, error) { return syscall.Read(fd, b) }

// WriteSocket writes to a non-blocking socket. The error is a bare error number, such as EAGAIN.
func WriteSocket(fd int, b []byte) (int, error) { return syscall.Write(fd, b) }
