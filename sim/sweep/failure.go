package sweep

import (
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"

	"holdfast/sim"
	"holdfast/sim/report"
)

// executable is the simulator's name in the commands that it prints. Like DefaultModule, it is relative to the repository.
const executable = "bin/holdfast-sim"

// logExtension ends the file name of a decision log.
const logExtension = ".log"

// isViolation reports whether a verdict indicates a bug in the simulated cluster.
func isViolation(v sim.Verdict) bool {
	return v == sim.VerdictSafety || v == sim.VerdictLiveness || v == sim.VerdictCrash
}

// Diagnose describes what went wrong in a run. Unless the run was recorded and has a violation, it returns rep.Detail.
func Diagnose(rep *sim.Report, recording *sim.Recording) string {
	if recording == nil || !isViolation(rep.Verdict) {
		return rep.Detail
	}
	return report.Summarize(&report.Source{Report: rep, Recording: recording}).Diagnosis.String()
}

// SaveLog writes the decision log of a seed to dir, which it creates if necessary, and returns the name of the file.
func SaveLog(dir string, seed uint64, log []byte) (string, error) {
	return saveFile(dir, seed, logExtension, log)
}

func seedFile(dir string, seed uint64, extension string) string {
	return filepath.Join(dir, fmt.Sprintf("0x%x%s", seed, extension))
}

func saveFile(dir string, seed uint64, extension string, content []byte) (string, error) {
	name := seedFile(dir, seed, extension)
	err := os.MkdirAll(dir, 0o755)
	if err == nil {
		err = os.WriteFile(name, content, 0o644)
	}
	if err != nil {
		return "", fmt.Errorf("save seed 0x%x: %w", seed, err)
	}
	return name, nil
}

// PrintRunCommand prints the command that reproduces the scenario from its seed.
func (s Scenario) PrintRunCommand(w io.Writer) { printCommand(w, "reproduce", s.runCommand()) }

func (s Scenario) runCommand() string {
	args := []string{executable, "run"}
	if s.Twice {
		args = []string{executable, "smoke"}
	}
	return strings.Join(append(args, s.Args()...), " ")
}

// PrintLogCommands prints the commands that shrink and report the decision log in the named file.
func (s Scenario) PrintLogCommands(w io.Writer, log string) {
	printCommand(w, "shrink", s.logCommand("shrink", log))
	printCommand(w, "report", s.logCommand("report", log))
}

// logCommand returns the command line of a subcommand that reads a decision log.
func (s Scenario) logCommand(subcommand, log string) string {
	args := []string{executable, subcommand}
	if s.Module != DefaultModule {
		args = append(args, "--module", s.Module)
	}
	return strings.Join(append(s.withBefore(args...), log), " ")
}

// ReplayCommand returns the command line that replays a decision log with the scenario's modules.
func (s Scenario) ReplayCommand(log string) string { return s.logCommand("replay", log) }

func printCommand(w io.Writer, purpose, command string) {
	fmt.Fprintf(w, "  %-10s %s\n", purpose+":", command)
}

func indent(text string) string {
	var b strings.Builder
	for line := range strings.Lines(strings.TrimSpace(text)) {
		if line != "\n" {
			b.WriteString("  ")
		}
		b.WriteString(line)
	}
	return b.String()
}
