package ctl

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"strings"

	"holdfast/cmd/holdfast/internal/cmdline"
	"holdfast/httpd/client"

	"github.com/urfave/cli/v3"
)

// printResult prints a response of the keys API as etcdctl does. In simple format only "delete"
// prints the previous value. Scripts parse this output, so it must not change, not even the
// empty line after an expiration.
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
	fmt.Fprintln(text, "Key:", result.Node.Key)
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
func printRaw(w io.Writer, answer []byte) error {
	return write(rawOutput(w), append(bytes.TrimRight(answer, "\n"), '\n'))
}

// printEither prints value with --json, and otherwise text.
func printEither(cmd *cli.Command, value any, text string) error {
	if outputFormat(cmd) == cmdline.FormatJSON {
		return printJSON(cmd.Root().Writer, value)
	}
	return write(cmd.Root().Writer, []byte(text))
}

// jsonOutput is the standard output with --json. It collects text, so that a command without a JSON format of its own
// prints {"message": TEXT}.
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

// finish prints the collected text. A command that succeeds always prints a document.
func (j *jsonOutput) finish(succeeded bool) error {
	if j.Len() == 0 && (j.used || !succeeded) {
		return nil
	}
	return printJSON(j.w, map[string]string{"message": strings.TrimSpace(j.String())})
}

// write writes to the standard output. If it fails, for example because the disk is full, the
// command must fail too.
func write(w io.Writer, text []byte) error {
	if _, err := w.Write(text); err != nil {
		return fail("output", "standard output", err, "check for a full disk or a closed pipe")
	}
	return nil
}

func printJSON(w io.Writer, value any) error {
	answer, err := json.Marshal(value)
	if err != nil {
		return fmt.Errorf("encode response: %w", err)
	}
	return printRaw(w, answer)
}

func outputFormat(cmd *cli.Command) string {
	if cmd.Bool("json") {
		return cmdline.FormatJSON
	}
	return cmd.String("output")
}

// printResponse prints the JSON response of the server with --json, and otherwise text.
func printResponse(cmd *cli.Command, raw []byte, text string) error {
	if outputFormat(cmd) == cmdline.FormatJSON {
		return printRaw(cmd.Root().Writer, raw)
	}
	return write(cmd.Root().Writer, []byte(text))
}
