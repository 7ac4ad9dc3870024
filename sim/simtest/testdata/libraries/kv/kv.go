// Package kv serves the protocol of the client in docs/examples/register.
package kv

import (
	"errors"
	"fmt"
	"log"
	"net/http"
)

// ErrNoEffect marks an operation that certainly had no effect.
var ErrNoEffect = errors.New("no effect")

// Serve calls do for each request, and returns the key's value to the client. An empty value is a read.
func Serve(do func(key, value string) (string, error)) {
	log.Fatal(http.ListenAndServe(":8000", http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		value, err := do(r.FormValue("key"), r.FormValue("value"))
		switch {
		case errors.Is(err, ErrNoEffect):
			w.WriteHeader(http.StatusMisdirectedRequest)
		case err != nil:
			http.Error(w, err.Error(), http.StatusInternalServerError)
		default:
			fmt.Fprint(w, value)
		}
	})))
}

// Check exits if err is not nil.
func Check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}

// Must returns value, or exits if err is not nil.
func Must[T any](value T, err error) T {
	Check(err)
	return value
}
