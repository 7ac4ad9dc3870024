// Command grpc is a server that stores each key in a file, or its client, depending on its host name. They use TLS, with the
// files in /tls. With BUG=no-dir-sync, the server acknowledges a write before its rename is durable.
package main

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log"
	"math/rand/v2"
	"net"
	"os"
	"strings"
	"sync"
	"time"

	"libraries/kv"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"
	"google.golang.org/protobuf/types/known/wrapperspb"
)

func main() {
	if self := kv.Must(os.Hostname()); self != "s1" {
		runClient(self)
	}
	server := grpc.NewServer(grpc.Creds(kv.Must(credentials.NewServerTLSFromFile("/tls/cert.pem", "/tls/key.pem"))))
	server.RegisterService(&grpc.ServiceDesc{ServiceName: "KV", Methods: []grpc.MethodDesc{{MethodName: "Do", Handler: handle}}}, nil)
	log.Fatal(server.Serve(kv.Must(net.Listen("tcp", ":9000"))))
}

var mu sync.Mutex

func handle(_ any, _ context.Context, decode func(any) error, _ grpc.UnaryServerInterceptor) (any, error) {
	var request wrapperspb.StringValue
	if err := decode(&request); err != nil {
		return nil, err
	}
	mu.Lock()
	defer mu.Unlock()
	key, value, _ := strings.Cut(request.Value, "=")
	if value != "" {
		kv.Check(os.WriteFile("next", []byte(value), 0o600))
		syncPath("next")
		kv.Check(os.Rename("next", key))
	}
	if os.Getenv("BUG") != "no-dir-sync" {
		syncPath(".") // also for a read, which can follow a write that was killed
	}
	stored, err := os.ReadFile(key)
	if errors.Is(err, fs.ErrNotExist) {
		err = nil
	}
	return wrapperspb.String(string(stored)), err
}

func syncPath(name string) {
	f := kv.Must(os.Open(name))
	kv.Check(errors.Join(f.Sync(), f.Close()))
}

func runClient(self string) {
	conn := kv.Must(grpc.NewClient("s1:9000", grpc.WithTransportCredentials(kv.Must(credentials.NewClientTLSFromFile("/tls/cert.pem", "")))))
	for i := 0; ; i++ {
		time.Sleep(rand.N(100 * time.Millisecond))
		key, value := fmt.Sprint("k", rand.N(3)), ""
		if rand.N(2) == 0 {
			fmt.Println("call", key, "get")
		} else {
			value = fmt.Sprint(self, "-", i)
			fmt.Println("call", key, "put", value)
		}
		ctx, cancel := context.WithTimeout(context.Background(), 500*time.Millisecond)
		var response wrapperspb.StringValue
		if conn.Invoke(ctx, "/KV/Do", wrapperspb.String(key+"="+value), &response, grpc.WaitForReady(true)) == nil {
			fmt.Println("ok", response.Value)
		}
		cancel()
	}
}
