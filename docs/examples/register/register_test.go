package register

import (
	"os"
	"strings"
	"testing"

	"holdfast/sim/simtest"
)

// register is the model of one key. Both "put VALUE" and "get" return the key's value.
func register(state, input string) (next, output string) {
	if value, ok := strings.CutPrefix(input, "put "); ok {
		return value, value
	}
	return state, state
}

func TestRegister(t *testing.T) {
	env := []string{"BUG=" + os.Getenv("BUG")}
	simtest.Run(t, simtest.System{Server: "./server", Client: "./client", Model: register, Env: env})
}
