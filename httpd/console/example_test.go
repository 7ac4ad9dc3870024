package console_test

import (
	"fmt"

	"holdfast/httpd"
	"holdfast/httpd/console"
	"holdfast/node"
)

func ExampleAPI() {
	n := node.New(node.Config{})
	server := httpd.New(n, httpd.Config{})
	api := console.API(n, console.Config{})
	server.Mount(api)
	for _, route := range api.Routes {
		fmt.Println(route.Path)
	}
	// Output:
	// /
	// /ui
	// /v1/overview
	// /v1/overview/nodes
	// /v1/overview/activity
	// /v1/browse
}
