package tables

import (
	"strings"
	"testing"

	"holdfast/internal/golden"
)

func TestFormatOfFileNames(t *testing.T) {
	var s golden.Section
	s.Linef("%s\n%s", manifestName("an id"), attemptName("an id", 2))
	for _, table := range []string{"a table", strings.Repeat("t", maxFileNameBytes)} {
		s.Linef("%s\n%s", metadataName(table, "id"), shardName(3, table, "id"))
	}
	s.Check(t, golden.Files, "backup")
}
