//go:build wasip1

// Command libraries is the test guest for large libraries, which take long to build. Its first argument selects a
// program.
package main

import (
	"errors"
	"fmt"
	"io"
	"log"
	"net"
	"net/http"
	"os"
)

func main() {
	programs := map[string]func([]string) error{
		"counter":     counter,
		"http-server": httpServer,
		"http-client": httpClient,
	}
	if err := programs[os.Args[1]](os.Args[2:]); err != nil {
		log.Fatal(err)
	}
}

// httpServer responds to each request with its path. Arguments: address.
func httpServer(args []string) error {
	return http.ListenAndServe(args[0], http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		fmt.Fprint(w, r.URL.Path)
	}))
}

// httpClient sends a request to httpServer, and one to a host that does not exist. Arguments: host name.
func httpClient(args []string) error {
	var dnsErr *net.DNSError
	if _, err := http.Get("http://missing/"); !errors.As(err, &dnsErr) || !dnsErr.IsNotFound {
		return fmt.Errorf("request to an unknown host: %v", err)
	}
	response, err := http.Get("http://" + args[0] + "/path")
	if err != nil {
		return err
	}
	defer response.Body.Close()
	if body, err := io.ReadAll(response.Body); err != nil || string(body) != "/path" {
		return fmt.Errorf("got %q, %v", body, err)
	}
	return nil
}
