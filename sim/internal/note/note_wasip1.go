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

// AwaitInstruction blocks until the host has an instruction for the clients, and returns its words.
func AwaitInstruction() ([]string, error) {
	for {
		time.Sleep(idleInterval)
		Send(Idle, "")
		if words, err := ReadWords(); err != nil || len(words) > 0 {
			return words, err
		}
	}
}

// ReadWords returns the words that the host has written to standard input since the last call. It does not block.
func ReadWords() ([]string, error) {
	text, err := io.ReadAll(os.Stdin)
	if err != nil {
		return nil, fmt.Errorf("read from the host: %w", err)
	}
	return strings.Fields(string(text)), nil
}
