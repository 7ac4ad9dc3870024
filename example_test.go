package holdfast_test

import (
	"context"
	"fmt"
	"log"
	"net/http"
	"net/url"
	"os"
	"time"

	"holdfast"
)

func ExampleStart() {
	dir, err := os.MkdirTemp("", "holdfast")
	if err != nil {
		log.Fatal(err)
	}
	defer os.RemoveAll(dir)

	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	d, err := holdfast.Start(ctx, holdfast.Config{DataDir: dir, ClientAddr: "127.0.0.1:0", PeerAddr: "127.0.0.1:0"})
	if err != nil {
		log.Fatal(err)
	}
	defer d.Close()
	if err := d.WaitReady(ctx); err != nil {
		log.Fatal(err)
	}

	// Any etcd client can connect to d.Endpoint(). The v2 API needs only net/http.
	response, err := http.PostForm(d.Endpoint()+"/v2/keys/greetings", url.Values{"value": {"hello"}})
	if err != nil {
		log.Fatal(err)
	}
	defer response.Body.Close()
	fmt.Println(response.Status)
	// Output: 201 Created
}
