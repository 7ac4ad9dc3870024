package auth

import (
	"testing"
	"time"

	"go.uber.org/goleak"
)

const (
	limit = 10 * time.Second
	tick  = time.Millisecond
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }
