// Package header has the limits of message headers, and the headers that the broker reserves for itself.
package header
