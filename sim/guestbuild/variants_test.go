package guestbuild

import (
	"testing"

	"github.com/stretchr/testify/assert"
)

// Package mutant tests how variants behave in a guest.
func TestVariantCannotChangeDeclarations(t *testing.T) {
	for _, variant := range []string{"package p; const one = 2; func f() {}", "package p; const one = 1; func f(int) {}"} {
		_, err := mergeVariants("package p; const one = 1; func f() {}", map[string]string{"M1": variant}, "variant")
		assert.ErrorIs(t, err, ErrNotSelectable)
	}
}
