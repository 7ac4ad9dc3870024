package note

import (
	"fmt"
	"io"
	"os"
	"strings"
	"time"
	"unsafe"
)

//go:wasmimport sim note
func hostNote(kind int32, text string)

// Send sends a note to the host.
func Send(kind Kind, text string) { hostNote(int32(kind), text) }

// SendBytes is like [Send] but takes a byte slice.
func SendBytes(kind Kind, b []byte) {
	hostNote(int32(kind), unsafe.String(unsafe.SliceData(b), len(b)))
}

// Writer is an io.Writer that sends each write as a note of the given kind.
type Writer Kind

// Write implements io.Writer; it never fails.
func (w Writer) Write(p []byte) (int, error) {
	SendBytes(Kind(w), p)
	return len(p), nil
}

// idleInterval is the time between Idle notes.
const idleInterval = 100 * time.Millisecond

// AwaitReadBack blocks until the host starts the read-back, and returns the endpoints to read from.
func AwaitReadBack() ([]string, error) {
	for {
		Send(Idle, "")
		if endpoints, err := ReadEndpoints(); err != nil || len(endpoints) > 0 {
			return endpoints, err
		}
		time.Sleep(idleInterval)
	}
}

// ReadEndpoints returns the endpoints that the host has written to standard input since the last call. It does not block.
func ReadEndpoints() ([]string, error) {
	text, err := io.ReadAll(os.Stdin)
	if err != nil {
		return nil, fmt.Errorf("read endpoints from the host: %w", err)
	}
	return strings.Fields(string(text)), nil
}
