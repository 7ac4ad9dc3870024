package note

import (
	"encoding/json"
	"fmt"
	"os"
	"strings"
)

// OverridesEnv is the environment variable that holds a node's [Overrides].
const OverridesEnv = "SIM_OVERRIDES"

// Overrides replaces some of a node's settings, as a mistyped command line would. The keys are fields of node.Config.
type Overrides map[string]any

// String returns the value of [OverridesEnv].
func (o Overrides) String() string { return encode(o) }

// ApplyOverrides sets the fields of config that [OverridesEnv] specifies. It panics if there is no such field, because an
// error could be mistaken for the node's rejection of the settings.
func ApplyOverrides(config any) {
	text := os.Getenv(OverridesEnv)
	if text == "" {
		return
	}
	decoder := json.NewDecoder(strings.NewReader(text))
	decoder.DisallowUnknownFields()
	if err := decoder.Decode(config); err != nil {
		panic(fmt.Errorf("%s: %w", OverridesEnv, err))
	}
}
