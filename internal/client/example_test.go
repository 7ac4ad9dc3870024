package client_test

import (
	"context"
	"errors"
	"fmt"
	"log"
	"net/http"
	"net/url"
	"time"

	"holdfast/internal/client"
)

// An UnreachableError means that the write was not applied. No server listens on port 1.
func Example() {
	c, err := client.New([]string{"127.0.0.1:1"}, 5*time.Second)
	if err != nil {
		log.Fatal(err)
	}
	defer c.Close()
	result, err := c.WriteKey(context.Background(), http.MethodPut, "/greeting", nil, url.Values{"value": {"hello"}})
	switch {
	case errors.As(err, new(*client.UnknownOutcomeError)):
		fmt.Println("the write may have been applied")
	case errors.As(err, new(*client.UnreachableError)):
		fmt.Println("nothing was written")
	case err != nil:
		fmt.Println(err)
	default:
		fmt.Println("written at index", result.Index)
	}
	// Output: nothing was written
}
