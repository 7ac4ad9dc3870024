package ctl

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"strings"
	"text/tabwriter"
	"time"

	"holdfast/cmd/holdfast/internal/cmdline"
	"holdfast/internal/client"
	"holdfast/internal/logs"

	"github.com/urfave/cli/v3"
)

// printResult prints a keys API response as etcdctl does. In simple format, only "delete" prints the previous value.
// Scripts parse this output, so it must not change, including the empty line printed for an expiration.
func printResult(w io.Writer, result client.Result, format string) error {
	var text bytes.Buffer
	switch format {
	case cmdline.FormatJSON:
		return printRaw(w, result.Raw)
	case cmdline.FormatExtended:
		printExtended(&text, result)
	default:
		if result.Action == "delete" && result.PrevNode != nil {
			fmt.Fprintln(&text, "PrevNode.Value:", result.PrevNode.Value)
		} else {
			fmt.Fprintln(&text, result.Node.Value)
		}
	}
	return write(w, text.Bytes())
}

func printExtended(text *bytes.Buffer, result client.Result) {
	fmt.Fprintln(text, "Key:", printableKey(result.Node.Key))
	fmt.Fprintln(text, "Created-Index:", result.Node.CreatedIndex)
	fmt.Fprintln(text, "Modified-Index:", result.Node.ModifiedIndex)
	if result.PrevNode != nil {
		fmt.Fprintln(text, "PrevNode.Value:", result.PrevNode.Value)
	}
	fmt.Fprintln(text, "TTL:", result.Node.TTLSeconds)
	fmt.Fprintln(text, "Index:", result.Index)
	if result.Action != "delete" {
		fmt.Fprintf(text, "\n%s\n", result.Node.Value)
	}
}

// printRaw prints a JSON response on one line.
func printRaw(w io.Writer, response []byte) error {
	return write(rawOutput(w), append(bytes.TrimRight(response, "\n"), '\n'))
}

// printTextOrJSON prints value as JSON if --json is set, and text otherwise.
func printTextOrJSON(cmd *cli.Command, value any, text string) error {
	if outputFormat(cmd) == cmdline.FormatJSON {
		return printJSON(cmd.Root().Writer, value)
	}
	return write(cmd.Root().Writer, []byte(text))
}

// escapedOutput replaces standard error, and standard output if that is a terminal. It escapes the characters with which
// a name, a value or a server's message could control the terminal. The escapes are valid in JSON. Newlines pass, so
// commands must still print names with printableKey.
type escapedOutput struct {
	w      io.Writer
	prefix string // a control sequence that precedes each write
}

// Write implements io.Writer.
func (e escapedOutput) Write(text []byte) (int, error) {
	if _, err := io.WriteString(e.w, e.prefix+logs.EscapeLines(string(text))); err != nil {
		return 0, err
	}
	return len(text), nil
}

// unescaped returns the writer for a command's own control sequences, and for the output of another program.
func unescaped(w io.Writer) io.Writer {
	if e, ok := w.(escapedOutput); ok {
		return e.w
	}
	return w
}

// jsonOutput replaces standard output when --json is set. It buffers plain text, so that a command without its own JSON
// format prints {"message": TEXT}.
type jsonOutput struct {
	bytes.Buffer
	w    io.Writer
	used bool // the command has written to w
}

// rawOutput returns the writer for JSON documents and archives.
func rawOutput(w io.Writer) io.Writer {
	if j, ok := w.(*jsonOutput); ok {
		j.used = true
		return j.w
	}
	return w
}

// finish prints the buffered text as JSON. A successful command always prints a JSON document.
func (j *jsonOutput) finish(succeeded bool) error {
	needsDocument := succeeded && !j.used
	if j.Len() == 0 && !needsDocument {
		return nil
	}
	return printJSON(j.w, map[string]string{"message": strings.TrimSpace(j.String())})
}

// write writes command output. It returns an error if the write fails, for example on a full disk, so that the command
// fails too.
func write(w io.Writer, text []byte) error {
	if _, err := w.Write(text); err != nil {
		return outputError(err)
	}
	return nil
}

// outputError describes a failure to write command output.
func outputError(err error) error {
	return commandError("output", "standard output", err, "check for a full disk or a closed pipe")
}

// outputBatchBytes is the size of the writes in which a long output is printed.
const outputBatchBytes = 64 << 10

// writeEach writes the text that format appends for each item. It collects the text of many items for each write, without
// a second copy of a long list in memory. It never splits an item, because escapedOutput needs whole characters.
func writeEach[T any](w io.Writer, items []T, format func([]byte, T) []byte) error {
	var text []byte
	for _, item := range items {
		if len(text) >= outputBatchBytes {
			if err := write(w, text); err != nil {
				return err
			}
			text = text[:0]
		}
		text = format(text, item)
	}
	return write(w, text)
}

// appendLine appends line and a newline to text.
func appendLine[T string | []byte](text []byte, line T) []byte {
	return append(append(text, line...), '\n')
}

func printJSON(w io.Writer, value any) error {
	document, err := json.Marshal(value)
	if err != nil {
		return fmt.Errorf("encode response: %w", err)
	}
	return printRaw(w, document)
}

func outputFormat(cmd *cli.Command) string {
	if cmd.Bool("json") {
		return cmdline.FormatJSON
	}
	return cmd.String("output")
}

// printResponse prints the server's JSON response if --json is set, and text otherwise.
func printResponse(cmd *cli.Command, raw []byte, text string) error {
	if outputFormat(cmd) == cmdline.FormatJSON {
		return printRaw(cmd.Root().Writer, raw)
	}
	return write(cmd.Root().Writer, []byte(text))
}

// formatTime formats a time to the second. Commands print all times in UTC, like the members' messages and the names of
// a backup's files, so that they can be compared. A WHEN flag accepts the result.
func formatTime(t time.Time) string { return t.UTC().Format(time.RFC3339) }

// The number of spaces between the columns of a table.
const (
	columnGap        = 2
	listingColumnGap = 3 // lists of backups and snapshots
	inspectColumnGap = 6 // the description of one snapshot
)

// newTable returns a writer that aligns tab-separated columns with spaces. The caller must flush it.
func newTable(w io.Writer, gap int) *tabwriter.Writer {
	const minWidth, tabWidth, flags = 0, 0, 0
	return tabwriter.NewWriter(w, minWidth, tabWidth, gap, ' ', flags)
}
