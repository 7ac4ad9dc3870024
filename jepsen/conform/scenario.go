package conform

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
)

// ErrScenario is wrapped by errors about a scenario file.
var ErrScenario = errors.New("bad scenario")

// Tags that mark scenarios requiring a dedicated server.
const (
	TagAuth        = "auth"
	TagDestructive = "destructive"
)

// Scenario is a recorded sequence of requests and responses.
type Scenario struct {
	Name  string   `json:"name"`
	Area  string   `json:"area"`
	Doc   string   `json:"doc"`
	Tags  []string `json:"tags"`
	Steps []Step   `json:"steps"`
	// Finally lists cleanup steps that always run last. Their responses are ignored.
	Finally []Step `json:"finally"`
}

// ID returns the scenario's unique identifier, "area/name".
func (s *Scenario) ID() string { return s.Area + "/" + s.Name }

// Step is one action of a scenario: sending a request, awaiting or canceling a background request, or rereading the
// base index.
type Step struct {
	Note    string            `json:"note"`
	Method  string            `json:"method"`
	Path    string            `json:"path"` // sent verbatim after placeholder expansion
	Form    fields            `json:"form"`
	Body    *string           `json:"body"`
	Headers map[string]string `json:"headers"`
	Auth    string            `json:"auth"` // user:password

	SleepMS    int    `json:"sleep_ms"` // delay before the step
	Repeat     int    `json:"repeat"`   // number of times to send; only the last response is checked
	Background bool   `json:"background"`
	ID         string `json:"id"`    // identifies a background request
	Await      string `json:"await"` // ID of the background request to wait for
	Close      string `json:"close"` // ID of the background request to cancel
	Stream     bool   `json:"stream"`
	QuietMS    int    `json:"quiet_ms"`
	TimeoutMS  int    `json:"timeout_ms"`
	Rebase     bool   `json:"rebase"`

	// Capture maps variable names to parts of the response: a JSON path, "" for the whole body, or "header:Name" for a
	// header.
	Capture map[string]string `json:"capture"`
	Expect  *Expect           `json:"expect"`
	Rec     json.RawMessage   `json:"rec"` // recorder metadata; ignored
}

// Expect is the expected response, as recorded from etcd.
type Expect struct {
	Status   int               `json:"status"`
	Headers  map[string]string `json:"headers"`
	JSON     any               `json:"json"`
	Text     *string           `json:"text"`
	Raw      *string           `json:"raw"`
	Events   []any             `json:"events"`
	Pending  bool              `json:"pending"`
	Ordered  bool              `json:"ordered"`
	Transfer string            `json:"transfer"`
}

// fields holds form fields. In JSON, it is either an ordered list of pairs or an object, which is sorted by key.
type fields [][2]string

// UnmarshalJSON implements [json.Unmarshaler].
func (f *fields) UnmarshalJSON(b []byte) error {
	if bytes.HasPrefix(b, []byte("[")) {
		return json.Unmarshal(b, (*[][2]string)(f))
	}
	var m map[string]string
	if err := json.Unmarshal(b, &m); err != nil {
		return err
	}
	*f = fields{} // distinguish an empty form from a missing form
	for _, k := range sortedKeys(m) {
		*f = append(*f, [2]string{k, m[k]})
	}
	return nil
}

// Load reads the scenarios in the subdirectories of dir, ordered by ID. Errors wrap [ErrScenario].
func Load(dir string) ([]*Scenario, error) {
	files, err := filepath.Glob(filepath.Join(dir, "*", "*.json"))
	if err != nil || len(files) == 0 {
		return nil, errors.Join(fmt.Errorf("%w: no scenarios in the subdirectories of %s", ErrScenario, dir), err)
	}
	byID := map[string]*Scenario{}
	for _, file := range files {
		s := &Scenario{}
		switch err := readJSON(file, s); {
		case err != nil:
			return nil, err
		case s.Name == "" || s.Area == "" || len(s.Steps) == 0:
			return nil, fmt.Errorf("%w: %s: name, area or steps are missing", ErrScenario, file)
		case byID[s.ID()] != nil:
			return nil, fmt.Errorf("%w: %s: another scenario is also named %s", ErrScenario, file, s.ID())
		}
		byID[s.ID()] = s
	}
	return slices.SortedFunc(maps.Values(byID), func(a, b *Scenario) int { return strings.Compare(a.ID(), b.ID()) }), nil
}

// readJSON decodes a file. Unknown fields are errors, because a misspelled expectation would check nothing.
func readJSON(file string, v any) error {
	content, err := os.ReadFile(file)
	if err == nil {
		decoder := json.NewDecoder(bytes.NewReader(content))
		decoder.UseNumber()
		decoder.DisallowUnknownFields()
		err = decoder.Decode(v)
	}
	if err != nil {
		return fmt.Errorf("%w: %s: %w", ErrScenario, file, err)
	}
	return nil
}

func sortedKeys[V any](m map[string]V) []string { return slices.Sorted(maps.Keys(m)) }
